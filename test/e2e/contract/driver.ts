/** Runs the calls of a scenario on the JavaScript client. `python/tests/contract_driver.py` has the same calls. */
import { makeKVClient } from "../../../src/client/kv-client.ts";

const tell = (message) => console.log(JSON.stringify(message));
const outcomeOf = (promise) =>
  promise.then(
    () => "ok",
    ({ outcome }) => outcome,
  );
const held = [];
const hold = (object) => held.push(object) - 1;
let client;

async function* keysOf(watch) {
  for await (const { events } of watch)
    for (const { keyText, valueText } of events) yield `${keyText}=${valueText}`;
}

const calls = {
  connect(url, timeoutMs) {
    client = makeKVClient(url, { timeoutMs });
  },
  close: () => client.close(),
  put: (key, value) => client.put(key, value).then(() => null),
  increment: async (key) => Number(await client.increment(key)),
  putAtOnce: (prefix, count) =>
    Promise.all(Array.from({ length: count }, (_, at) => outcomeOf(client.put(`${prefix}${at}`, "x")))),
  peakMiB: () => process.resourceUsage().maxRSS / 1024,
  getStale: async (key) => new TextDecoder().decode((await client.getStale(key)).value.value),
  lock: async (name, ttlMs) => hold(await client.lock(name, { ttlMs })),
  isLost: (lock) => held[lock].signal.aborted,
  incrementWhileHeld: async (key, lock) => Number(await client.increment(key, 1, { whileHeld: held[lock] })),
  elect: async (name, value, ttlMs) => hold(await client.elect(name, value, { ttlMs })),
  proclaim: (leadership, value) => held[leadership].proclaim(value),
  observe: (name) => hold(client.observe(name)[Symbol.asyncIterator]()),
  nextLeader: async (observer) => (await held[observer].next()).value?.valueText ?? null,
  register: async (key, value, ttlMs) => hold(await client.register(key, value, { ttlMs })),
  update: (registration, value) => held[registration].update(value),
  release: (handle) => held[handle].release(),
  async watch(prefix) {
    const watch = client.watch({ prefix });
    await watch.started;
    return hold(keysOf(watch));
  },
  next: async (watch) => (await held[watch].next()).value,
  cache: async (prefix, stale = false) => hold(await client.cache({ prefix, stale })),
  cached: (cache) => Object.fromEntries(held[cache]),
  waitFor: (cache, revision) => held[cache].waitFor(revision),
  isCurrent: (cache) => held[cache].isCurrent,
};

process.removeAllListeners("warning").on("warning", ({ message }) => tell({ warning: message }));
for await (const line of console) {
  if (line === "") continue;
  const { id, call, args } = JSON.parse(line);
  void Promise.try(() => calls[call](...args)).then(
    (value) => tell({ id, value }),
    ({ code, outcome, message }) => tell({ id, error: { code, outcome, message } }),
  );
}
process.exit();
