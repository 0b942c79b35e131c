import type { WatchOptions } from "../../client/kv-client.ts";
import { presentRevisionOf } from "../../client/reads/present-revision.ts";
import { keepFollowing, type RangeFollower } from "../../client/watch/keep-following.ts";
import { BunClock } from "../../env/bun-clock.ts";
import type { Client } from "../context.ts";
import { ChangeRuns } from "./change-runs.ts";
import type { EventProgram } from "./event-program.ts";

/** Runs the program of `watch --on-change` until the signal is aborted. Returns an exit status if it cannot be started. */
export async function runOnChange(
  client: Client,
  { onDelay, ...options }: WatchOptions & { readonly signal: AbortSignal },
  program: EventProgram,
  settleMs: number,
): Promise<number> {
  const clock = new BunClock();
  const ended = Promise.withResolvers<number>();
  let revision = 0;
  let wasCutOff = false;
  const runs = new ChangeRuns(clock, settleMs, async () => {
    const result = await program.runForRevision(revision);
    if (typeof result === "number") ended.resolve(result);
    return result === "succeeded";
  });
  const follower: RangeFollower = {
    // The command reads the keys itself. After a gap nobody knows whether they have changed, so it runs.
    async load(range) {
      revision = await presentRevisionOf(client, range);
      runs.changed();
      return revision;
    },
    update(update) {
      revision = update.revision;
      if (update.events.length > 0) runs.changed();
    },
    connected() {
      if (wasCutOff) onDelay?.(undefined);
    },
    cutOff(reason) {
      wasCutOff = true;
      onDelay?.(reason);
    },
  };
  try {
    return await Promise.race([ended.promise, keepFollowing(client, clock, options, follower)]);
  } finally {
    runs.stop();
  }
}
