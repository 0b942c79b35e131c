/**
 * A step is `count` requests of one kind, by `callers` at once, on `keys` keys from the number `first` on. `rows` is the
 * size of the right answer, and `back` reads or watches so many revisions ago. e2e/outside/go/steps has the same steps for
 * etcd's client, and prepares the data for both.
 */

import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";
import { compare } from "../../../src/client/writes/comparisons.ts";
import { operations } from "../../../src/client/writes/operations.ts";

const noise = Buffer.alloc(1 << 21).map(() => Math.random() * 256);
const below = (end) => Math.floor(Math.random() * end);
const digits = (number, width) => String(number).padStart(width, "0");
const anyValue = ({ bytes }) => noise.subarray(below(1 << 20)).subarray(0, bytes);

function keyOf({ prefix, first, keys }, at = below(keys)) {
  const number = first + (at % keys);
  return `${prefix}team-${digits(number % 101, 3)}/object-${digits(number, 9)}`;
}

async function lengthOf(items) {
  let length = 0;
  for await (const _ of items) length++;
  return length;
}

async function receive(watch, wanted) {
  let count = 0;
  for await (const { events } of watch) {
    count += events.length;
    if (count >= wanted) return count;
  }
}

/** Each returns the size of its answer, if the step has `rows`. */
const requests = {
  fill: (client, step, at) =>
    client
      .transaction()
      .then(
        ...Array.from({ length: step.batch }, (_, each) =>
          operations.put(keyOf(step, at * step.batch + each), anyValue(step)),
        ),
      ),
  put: (client, step) => client.put(keyOf(step), anyValue(step)),
  get: async (client, step) => ((await client.getRecord(keyOf(step), { revision: step.revision })) ? 1 : 0),
  seek: (client, step) => lengthOf(client.scan({ prefix: keyOf(step) })),
  list: (client, { prefix, revision, limit, keysOnly, reverse }) =>
    lengthOf(client.scan({ prefix, revision, limit, keysOnly, reverse })),
  count: (client, { prefix, revision }) => client.count({ prefix, revision }),
  async "update-and-list"(client, step, at) {
    await requests.fill(client, step, at);
    return requests.list(client, step);
  },
  compare: (client, { prefix }) =>
    client.transaction().if(compare.modifiedOf({ prefix }).isGreater(0)).then(operations.put("flag", "")),
  clear: (client, { prefix }) => client.deleteRange({ prefix }),
  resume: (client, step, at) => receive(client.watch({ key: keyOf(step, at), from: step.revision }), 1),
  replay: (client, { prefix, revision, rows }) =>
    receive(client.watch({ prefix, from: revision, previous: true }), rows),
  async echo(client, step) {
    const from = await requests.put(client, step);
    step.watches ??= step.members.map((member) =>
      member.watch({ prefix: step.prefix, from })[Symbol.asyncIterator](),
    );
    for (const watch of step.watches) while ((await watch.next()).value.events.length === 0);
  },
  async watch(client, step, at) {
    const own = step.isShared ? client : step.connect(step.urls[at % step.urls.length]);
    const { revision } = await own.transaction().then(operations.get("flag"));
    step.watchers.push(own.watch({ prefix: step.prefix, from: revision + 1 })[Symbol.asyncIterator]());
  },
  async burst(client, step) {
    const receiveAll = async (watcher) => {
      for (let count = 0; count < step.batch;) count += (await watcher.next()).value.events.length;
    };
    const puts = Array.from({ length: step.batch }, () => requests.put(client, step));
    await Promise.all([...puts, ...step.watchers.map(receiveAll)]);
  },
  lock: async (client, { prefix }) => (await client.lock(`${prefix}lock`)).release(),
  snapshot: async (client) => lengthOf(await client.snapshot()),
};

export async function runByLibrary(urls, steps) {
  await using clients = new AsyncDisposableStack();
  const connect = (...some) =>
    clients.use(makeKVClient(clientEndsOf(some.map((url) => new URL(url).host)), { timeoutMs: 120_000 }));
  const [client, members] = [connect(...urls), urls.map((url) => connect(url))];
  const watchers = [];
  for (const given of steps) {
    const step = { ...given, urls, connect, members, watchers };
    if (step.back > 0)
      step.revision = (await client.transaction().then(operations.get("flag"))).revision - step.back;
    let begun = 0;
    const repeat = async () => {
      while (begun < step.count) {
        const rows = await requests[step.do](client, step, begun++);
        if (step.rows !== undefined && rows !== step.rows)
          throw new Error(`the answer has ${rows}, not ${step.rows}`);
      }
    };
    await Promise.all(Array.from({ length: step.callers }, repeat));
  }
}
