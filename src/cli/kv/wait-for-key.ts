import type { KeyRecord } from "../../client/kv-client.ts";
import { isOutage } from "../../client/watch/keep-following.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Client } from "../context.ts";
import { reportedCodeOf } from "../exit-status.ts";

const retryMs = 100;
/** Near the end of the wait, a request still gets this much time. */
const requestMsMin = 1_000;
/** A timer cannot be longer. */
const timerMsMax = 2 ** 31 - 1;

/**
 * Resolves with the key's record as soon as the key exists. Resolves with undefined only if a read at the end of the wait
 * finds no key, so an outage at that time rejects.
 */
export async function waitForKey(
  client: Client,
  key: Bytes,
  waitMs: number,
  timeoutMs: number,
): Promise<KeyRecord | undefined> {
  const endMs = performance.now() + waitMs;
  const leftMs = (): number => Math.ceil(endMs - performance.now());
  const limit = () => ({ timeoutMs: Math.min(timeoutMs, Math.max(leftMs(), requestMsMin)) });

  /** The read comes after the start of the watch, so that no put can fall between them. */
  async function watchOnce(): Promise<KeyRecord | undefined> {
    // The user expects outages. With `onDelay`, only a refused certificate gets a warning.
    const watch = client.watch({ key, types: ["put"], onDelay: () => {}, ...limit() });
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      await watch.started;
      const record = await client.getRecord(key, limit());
      if (record !== undefined) return record;
      timer = setTimeout(() => watch.close(), Math.max(0, Math.min(leftMs(), timerMsMax)));
      for await (const { events } of watch) if (events.length > 0) return events[0]!.record;
      return undefined;
    } finally {
      clearTimeout(timer);
      watch.close();
    }
  }

  for (;;) {
    try {
      if (leftMs() <= 0) return await client.getRecord(key, limit());
      const record = await watchOnce();
      if (record !== undefined) return record;
    } catch (error) {
      const canRetry = isOutage(error) ? leftMs() > 0 : reportedCodeOf(error) === "ErrCompacted";
      if (!canRetry) throw error;
      await Bun.sleep(retryMs);
    }
  }
}
