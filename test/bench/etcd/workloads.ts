/** The workloads of `make bench NAME=etcd` for kvraft's own client. They are those of e2e/outside/go/load. */

import { compare } from "../../../src/client/writes/comparisons.ts";
import { operations } from "../../../src/client/writes/operations.ts";
import { until } from "../../support/wait.ts";

const [small, large] = ["v".repeat(256), "v".repeat(2048)];
const keyOf = (at) => `key/${String(at).padStart(6, "0")}`;
const below = (end) => Math.floor(Math.random() * end);
const each = (request) => async (client) => () => request(client);

function check(isRight) {
  if (!isRight) throw new Error("the answer is wrong");
}

async function compareAndPut(client, callers) {
  const revisions = [];
  const scan = client.scan({ prefix: "key/" });
  for await (const { modified } of scan) revisions.push(modified);
  let unseen = 0;
  // The watch fails when the client is closed.
  void (async () => {
    for await (const { events } of client.watch({
      prefix: "key/",
      previous: true,
      from: scan.revision + 1,
    }))
      for (const { previous } of events) if (previous !== undefined) unseen--;
  })().catch(() => {});
  const request = async (caller) => {
    const at = caller + callers * below(Math.floor(revisions.length / callers));
    const { isTrue, revision } = await client
      .transaction()
      .if(compare.modifiedOf(keyOf(at)).is(revisions[at]))
      .then(operations.put(keyOf(at), large));
    check(isTrue);
    unseen++;
    revisions[at] = revision;
  };
  const end = () => until("the watch has every event", () => unseen === 0, 60_000);
  return Object.assign(request, { end, firstRevision: scan.revision });
}

/** Each `begin` returns the request that the callers repeat. It gets the number of its caller. */
export const workloads = {
  put: { callers: 64, begin: each((client) => client.put(keyOf(below(10_000)), small)) },
  get: { callers: 64, begin: each((client) => client.getRecord(keyOf(below(10_000)))) },
  page: {
    callers: 1,
    begin: each(async (client) => {
      const first = below(49_500);
      const scan = client.scan({ start: keyOf(first), end: "key0", limit: 500 });
      const page = await Array.fromAsync(scan);
      const rest = await client.count({ start: keyOf(first + 500), end: "key0", revision: scan.revision });
      check(page.length === 500 && rest === 49_500 - first);
    }),
  },
  queue: {
    callers: 1,
    begin: each(async (client) =>
      check((await Array.fromAsync(client.scan({ prefix: "key/", limit: 1 }))).length === 1),
    ),
  },
  lock: { callers: 1, begin: each(async (client) => (await client.lock("key")).release()) },
  compare: { callers: 64, begin: compareAndPut },
  paced: { callers: 64, rate: 500, begin: compareAndPut },
  // Five rounds write 120,000 times. After each, the history before it is compacted, as Kubernetes does it.
  // kvraft removes the last garbage after up to 4 s without writes, which must be counted.
  overwrite: { callers: 64, count: 24_000, isAtLeader: true, quietMs: 4500, begin: compareAndPut },
  // These two run only through etcd's client. A round must be longer than the 3.5 s after which a lease is renewed.
  "keep-alive": { callers: 1000, connections: 1000, seconds: 7 },
  renew: { callers: 1 },
  mixed: {
    callers: 64,
    begin: each((client) => {
      // The chance of a key is about inverse to its number.
      const key = keyOf(Math.floor(100_001 ** Math.random()) - 1);
      return below(2) === 0 ? client.getRecord(key) : client.put(key, small);
    }),
  },
};
