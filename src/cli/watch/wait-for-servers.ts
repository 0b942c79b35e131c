import { isOutage } from "../../client/watch/keep-following.ts";
import { messageOf } from "../../lib/error.ts";
import type { Output } from "../context.ts";
import { DelayLines } from "./delay-lines.ts";

const pauseMs = 500;

/** Repeats `watch` while no server accepts it. A watch that has begun bridges outages by itself. */
export async function waitingForServers(
  stderr: Output,
  signal: AbortSignal,
  watch: () => Promise<number>,
): Promise<number> {
  const lines = new DelayLines(stderr, "waits for a server");
  for (;;) {
    try {
      return await watch();
    } catch (error) {
      if (!isOutage(error) || signal.aborted) throw error;
      lines.onCauseAlone({ reason: messageOf(error) });
    }
    await Bun.sleep(pauseMs);
  }
}
