// Goal: while one deletion is applied, every port of every member answers renewals. Method: a write that follows the
// deletion waits for it, so renewals that are sent later and answered earlier have passed both. SLOW=1 prints the waits.
import { afterAll, expect, test } from "bun:test";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { clientOf } from "../recovery/members.ts";
import { planMembers } from "./as-etcd.ts";
import { GrpcClient, prefix } from "./clients.ts";

afterAll(cleanUp);

const keyCount = process.env["SLOW"] ? 1_000_000 : 200_000;

test("renewals pass a long deletion, on each member and port", async () => {
  await using held = new AsyncDisposableStack();
  const [members, httpPorts] = [planMembers(["a", "b", "c"]), freePorts(3)];
  const flags = { "max-txn-ops": 5000, "election-timeout": 10_000 };
  const servers = members.map((member, at) =>
    held.use(member.start(flags, { KVRAFT_HTTP_LISTEN: `127.0.0.1:${httpPorts[at]}` })),
  );
  for (const { ready } of servers) await ready();
  const clients = members.map(({ address }) => held.use(new GrpcClient(address)));
  for (let first = 0; first < keyCount; first += 5000) {
    const success = Array.from({ length: 5000 }, (_, at) => ({ requestPut: { key: `k/${first + at}` } }));
    await clients[0].call("Txn", { success });
  }
  await clients[0].call("LeaseGrant", { ID: 7n, TTL: 600n });
  const id = "7".padStart(16, "0");
  const post = async (url, body) => (await fetch(url, { method: "POST", body })).json();
  const renewers = members.flatMap((member, at) => {
    const native = held.use(clientOf([member]));
    return [
      async () => Number((await clients[at].call("LeaseKeepAlive", { ID: 7n })).TTL),
      async () => Number((await post(`${member.url}/v3/lease/keepalive`, '{"ID": 7}')).result.TTL),
      async () => (await post(`http://127.0.0.1:${httpPorts[at]}/v1/leases/${id}/renew`)).ttlMs / 1000,
      async () => (await native.leases.renew(id)) / 1000,
    ];
  });
  const renewAll = async () =>
    expect(await Promise.all(renewers.map((renew) => renew()))).toEqual(renewers.map(() => 600));
  const writer = held.use(clientOf(members));
  await writer.put("before", "1");
  await renewAll();
  await clients[0].call("LeaseGrant", { ID: 8n, TTL: 600n });

  clients[0].open("DeleteRange", prefix("k")).stream.end();
  await renewAll();
  // Only applying tells the fate of this lease. The other lease of the stream must not wait for that.
  clients[0].open("LeaseRevoke", { ID: 8n }).stream.end();
  await renewAll();
  const shared = clients[0].open("LeaseKeepAlive", { ID: 8n }, { ID: 7n }, { ID: 8n });
  shared.stream.end();
  let isApplied = false;
  const write = writer.put("after", "1").then(() => (isApplied = true));
  const waitsMs = [];
  while (!isApplied) {
    const startMs = performance.now();
    await renewAll();
    waitsMs.push(Math.round(performance.now() - startMs));
  }
  await write;
  expect((await shared.ended).code).toBe(0);
  expect(shared.responses.map(({ ID, TTL }) => `${ID}: ${TTL}`)).toEqual(["7: 600", "8: 0", "8: 0"]);
  if (process.env["SLOW"])
    console.log(
      `${waitsMs.length} rounds in ${Math.sumPrecise(waitsMs)} ms, the longest ${Math.max(...waitsMs)} ms`,
    );
  expect(waitsMs.length).toBeGreaterThan(2);
}, 300_000);
