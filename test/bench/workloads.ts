/** The workloads of `make bench NAME=etcd` for kvraft's own client. They are those of e2e/outside/go/load. */

import { compare } from "../../src/client/writes/comparisons.ts";
import { operations } from "../../src/client/writes/operations.ts";

const [small, large] = ["v".repeat(256), "v".repeat(2048)];
const keyOf = (at) => `key/${String(at).padStart(6, "0")}`;
const below = (end) => Math.floor(Math.random() * end);
const each = (request) => async (client) => () => request(client);

function check(isRight) {
  if (!isRight) throw new Error("the answer is wrong");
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
  compare: {
    callers: 64,
    async begin(client, callers) {
      const revisions = [];
      for await (const { modified } of client.scan({ prefix: "key/" })) revisions.push(modified);
      const watch = client.watch({ prefix: "key/" });
      // The watch fails when the client is closed.
      void (async () => {
        for await (const _ of watch);
      })().catch(() => {});
      return async (caller) => {
        const at = caller + callers * below(Math.floor(revisions.length / callers));
        const { isTrue, revision } = await client
          .transaction()
          .if(compare.modifiedOf(keyOf(at)).is(revisions[at]))
          .then(operations.put(keyOf(at), large));
        check(isTrue);
        revisions[at] = revision;
      };
    },
  },
  mixed: {
    callers: 64,
    begin: each((client) => {
      // The chance of a key is about inverse to its number.
      const key = keyOf(Math.floor(100_001 ** Math.random()) - 1);
      return below(2) === 0 ? client.getRecord(key) : client.put(key, small);
    }),
  },
};
