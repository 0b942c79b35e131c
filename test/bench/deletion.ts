/**
 * One range deletion and one revocation of a lease with many keys, on three nodes: how long they take, and whether the term holds.
 *
 * @benchmark One deletion of many keys, and the end of a lease with many: KEYS=1000000, LEASED=100000
 */

import { etcd3Of } from "../e2e/etcd/clients.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { numberOption } from "./support/options.ts";

const batchKeys = 1000;
await using cluster = await Cluster.start({ etcd: { transactionOperations: batchKeys } });
using etcd = etcd3Of(cluster, await cluster.awaitLeader());

async function fill(prefix, keys, lease) {
  for (let first = 0; first < keys; first += batchKeys) {
    const keyAt = (at) => Buffer.from(prefix + String(first + at).padStart(9, "0"));
    const success = Array.from({ length: Math.min(batchKeys, keys - first) }, (_, at) => ({
      request_put: { key: keyAt(at), value: Buffer.alloc(20, "v"), lease },
    }));
    await etcd.kv.txn({ success });
  }
}

async function measure(what, run) {
  const before = (await etcd.kv.put({ key: Buffer.from("mark") })).header;
  const beganMs = performance.now();
  const { header } = await run();
  const ms = Math.round(performance.now() - beganMs);
  await Bun.sleep(3_000);
  const elections = (await etcd.kv.put({ key: Buffer.from("mark") })).header.raft_term - before.raft_term;
  console.log(`${what}: ${ms} ms, ${header.revision - before.revision} revision, ${elections} elections`);
}

const [keys, leased] = [numberOption("KEYS", 1_000_000), numberOption("LEASED", 100_000)];
const { ID } = await etcd.leaseClient.leaseGrant({ TTL: 3600 });
await fill("l/", leased, ID);
await measure(`revoke a lease with ${leased} keys`, () => etcd.leaseClient.leaseRevoke({ ID }));
await fill("k/", keys, undefined);
const range = { key: Buffer.from("k/"), range_end: Buffer.from("k0") };
await measure(`delete ${keys} keys`, () => etcd.kv.deleteRange(range));
console.log(`${(await etcd.kv.range({ ...range, count_only: true })).count} keys are left`);
