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
  lock: async (name, ttlMs) => hold(await client.lock(name, { ttlMs })),
  isLost: (lock) => held[lock].signal.aborted,
  register: async (key, value, ttlMs) => hold(await client.register(key, value, { ttlMs })),
  release: (handle) => held[handle].release(),
  async watch(prefix) {
    const watch = client.watch({ prefix });
    await watch.started;
    return hold(keysOf(watch));
  },
  next: async (watch) => (await held[watch].next()).value,
  cache: async (prefix) => hold(await client.cache({ prefix })),
  cached: (cache, key) => held[cache].get(key),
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
