/** The loop of `client.cache` and of `kvraft watch --on-change`: load, watch, and load again when the watch has a gap. */
import type { Clock } from "../../env/clock.ts";
import { hasCode, ignoreKVError, KVError } from "../kv-error.ts";
import { presentRevisionOf } from "../reads/present-revision.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { RangeReader } from "./follow.ts";
import type { WatchUpdate } from "./watch-event.ts";
import { selectionOf, type WatchOptions } from "./watch-options.ts";

export interface RangeFollower {
  /** Takes the range as it is now, and returns that revision. Called at the start, and after each gap. */
  load(range: ScanOptions): Promise<number>;
  /** Gets each later revision that changes the range, and progress reports. */
  update(update: WatchUpdate): void;
  /** Called whenever updates begin to flow, also the first time. */
  connected(): void;
  /** Called once when they stop. */
  cutOff(reason: string): void;
}

type Followed = Omit<WatchOptions, "from" | "progress" | "onDelay"> & { readonly signal: AbortSignal };

const reloadPauseMs = 250;

/** Runs until the signal is aborted. Rejects then, when the start fails, and at a failure that no retry can mend. */
export async function keepFollowing(
  client: RangeReader,
  clock: Clock,
  options: Followed,
  follower: RangeFollower,
): Promise<never> {
  const { signal, timeoutMs } = options;
  const { start, end } = selectionOf(options).range;
  const range = { start, ...(end && { end }), signal, ...(timeoutMs !== undefined && { timeoutMs }) };
  let [hasStarted, isConnected] = [false, false];
  const tell = (reason: string | undefined): void => {
    if (isConnected === (reason === undefined)) return;
    isConnected = !isConnected;
    if (reason === undefined) follower.connected();
    else follower.cutOff(reason);
  };
  for (;;) {
    let isWatching = false;
    try {
      let revision = await follower.load(range);
      // A cluster that was restored during an outage may be behind the watch, which would wait in silence.
      const endIfSetBack = async (seen: number): Promise<void> => {
        if ((await presentRevisionOf(client, range)) < seen) watch.close();
      };
      const onDelay = (reason: string | undefined): void => {
        if (reason === undefined) endIfSetBack(revision).catch(ignoreKVError);
        tell(reason);
      };
      const watch = client.watch({ ...options, from: revision + 1, progress: true, onDelay });
      await watch.started;
      hasStarted = isWatching = true;
      tell(undefined);
      for await (const update of watch) {
        // A server that lags reports its own progress.
        if (update.revision <= revision) continue;
        revision = update.revision;
        follower.update(update);
      }
      tell("the cluster was set back to an earlier revision");
    } catch (error) {
      // A running watch bridges outages by itself, so its other errors are final.
      if (!hasCode(error, "ErrCompacted") && !(hasStarted && !isWatching && isOutage(error))) throw error;
      tell((error as KVError).message);
    }
    await new Promise<void>((resume) => clock.after(reloadPauseMs, resume));
  }
}

export function isOutage(error: unknown): boolean {
  return (
    error instanceof KVError && error.outcome === "not-done" && !["Aborted", "Closed"].includes(error.code)
  );
}
