import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { errorOf, onStage } from "./stage.ts";

let emitted;
beforeEach(() => {
  emitted = spyOn(process, "emitWarning").mockImplementation(() => {});
});
afterEach(() => emitted.mockRestore());
const warnings = () => emitted.mock.calls.map(([text, { code }]) => `${code}: ${text}`);

/** As `AbortSignal.timeout` does, which knows no virtual time. */
const timeOut = (controller) => controller.abort(new DOMException("The time is up", "TimeoutError"));

test(
  "a cache or a watch that the signal of a timeout closes names timeoutMs",
  onStage(async ({ client }) => {
    const [timeout, other, early] = [new AbortController(), new AbortController(), new AbortController()];
    const open = async ({ signal }) => {
      const cache = await client.collection("flags/").cache({ signal, onDelay() {} });
      for (let count = 0; count < 2; count++)
        await client.watch({ signal: AbortSignal.any([signal]) }).started;
      return cache;
    };
    await open(other);
    other.abort();
    const unopened = [client.cache({ signal: early.signal }), client.watch({ signal: early.signal }).started];
    timeOut(early);
    await Promise.all(unopened.map(errorOf));
    (await client.cache({ signal: timeout.signal })).close();
    const cache = await open(timeout);
    expect(warnings()).toEqual([]);
    timeOut(timeout);
    expect(() => cache.get("a")).toThrow(/signal of a timeout.* timeoutMs/);
    expect([await cache.ended, cache.isCurrent]).toEqual([undefined, false]);
    expect(warnings()).toEqual([expect.stringMatching(/^KVRAFT_TIMEOUT_SIGNAL: .* a watch .* timeoutMs$/)]);
  }),
);

test(
  "a cache that waits without end for its first server says so once",
  onStage(async ({ world, sleep }) => {
    await world.stop();
    const client = world.client(1000);
    const opening = errorOf(client.cache({ stale: true, timeoutMs: Infinity }));
    await sleep(15_000);
    expect(warnings()).toEqual([expect.stringMatching(/^KVRAFT_CACHE_WAITS: .*sim:7001/)]);
    await Promise.all([client.close(), opening]);
  }),
);
