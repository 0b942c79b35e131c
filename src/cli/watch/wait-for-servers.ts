import { isOutage } from "../../client/watch/keep-following.ts";
import { messageOf } from "../../lib/error.ts";
import type { Output } from "../context.ts";

const pauseMs = 500;

/** Repeats `watch` while no server accepts it. A watch that has begun bridges outages by itself. */
export async function waitingForServers(
  stderr: Output,
  signal: AbortSignal,
  watch: () => Promise<number>,
): Promise<number> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await watch();
    } catch (error) {
      if (!isOutage(error) || signal.aborted) throw error;
      if (isFirst) stderr.write(`kvraft: the watch waits for a server: ${messageOf(error)}\n`);
    }
    await Bun.sleep(pauseMs);
  }
}
