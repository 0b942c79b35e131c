/** The loop of `client.cache` and of `kvraft watch --on-change`: load, watch, and load again when the watch has a gap. */

import type { Scope } from "../../env/tasks/scope.ts";
import { hasCode, KVError, restartAdvice } from "../kv-error.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { type CauseListener, type DelayCause, errorCause, onCause } from "./delay-warning.ts";
import type { RangeReader } from "./follow.ts";
import type { Watch } from "./open-watch.ts";
import type { WatchUpdate } from "./watch-event.ts";
import { selectionOf, type WatchOptions } from "./watch-options.ts";

export interface RangeFollower {
  /** Takes the range as it is now, and returns that revision. Called at the start, and after each gap. */
  load(range: ScanOptions): Promise<number>;
  /**
   * Whether `records` equal the state built from `load` and `update`. Called after an outage, to detect a reverted cluster.
   */
  has(records: AsyncIterable<ScannedRecord>): Promise<boolean>;
  /** Gets each later revision that changes the range, and progress reports. */
  update(update: WatchUpdate): void;
  /** Gets each new watch, in order to ask it for progress. */
  watches?(watch: Watch): void;
  /** What the client knows of the servers. Only a watch finds that out by itself. */
  readonly servers?: { readonly isClusterReplaced: boolean; readonly tlsProblems: readonly string[] };
  /** Called whenever updates begin to flow, also the first time. */
  connected(): void;
  /** Called once when they stop. */
  cutOff(reason: string): void;
  /** Called with the present cause while no updates flow, and with undefined when they do. */
  readonly delayed: CauseListener;
}

type Followed = Omit<WatchOptions, "from" | "progress" | "onDelay"> & { readonly signal: AbortSignal };

export const reloadPauseMs = 250;
/** A read without a time limit would never notice that another cluster answers. After this time, the loop repeats it. */
const reloadMsMax = 5_000;

/**
 * Runs until the signal is aborted. Rejects then, when the start fails, and at a failure that no retry can mend. A follower
 * that has started by itself passes `loaded`, with the revision of its load if that was linearizable.
 */
export async function keepFollowing(
  client: RangeReader,
  scope: Scope,
  options: Followed,
  follower: RangeFollower,
  loaded?: { readonly revision: number | undefined },
): Promise<never> {
  const { signal, timeoutMs } = options;
  const { start, end } = selectionOf(options).range;
  const given = { start, ...(end && { end }), signal, ...(timeoutMs !== undefined && { timeoutMs }) };
  let [hasStarted, isConnected] = [loaded !== undefined, loaded?.revision !== undefined];
  const tell = (reason: string | undefined): void => {
    if (isConnected === (reason === undefined)) return;
    isConnected = !isConnected;
    if (reason === undefined) follower.connected();
    else follower.cutOff(reason);
  };
  /** The revision up to which the follower knows the range. Undefined while it must load. */
  let revision = loaded?.revision;
  for (let isFirst = true; ; isFirst = false) {
    let isWatching = false;
    const range = hasStarted && timeoutMs === Infinity ? { ...given, timeoutMs: reloadMsMax } : given;
    try {
      if (
        !isFirst &&
        revision !== undefined &&
        !(await stillHolds(client.scan({ ...range, revision }), follower))
      )
        revision = undefined;
      revision ??= await follower.load(range);
      // During an outage the cluster may be reverted, and reuse revisions for other changes. So after an outage, ignore the
      // watch's updates, close it when it reconnects, and compare the keys again.
      let wasDelayed = false;
      const onDelay = (reason: string | undefined): void => {
        wasDelayed = true;
        if (reason === undefined) watch.close();
        else tell(reason);
      };
      // The delay outlasts the watch, until the keys are compared.
      const reports = { onDelay, [onCause]: (cause?: DelayCause) => cause && follower.delayed(cause) };
      const watch = client.watch({ ...options, ...reports, from: revision + 1, progress: true });
      await watch.started;
      hasStarted = isWatching = true;
      follower.watches?.(watch);
      tell(undefined);
      follower.delayed(undefined);
      for await (const update of watch) {
        if (wasDelayed) break;
        // A server that lags reports its own progress.
        if (update.revision <= revision) continue;
        revision = update.revision;
        follower.update(update);
      }
    } catch (error) {
      // Retry for a halted standby, or for an outage before the watch runs. A running watch survives outages by itself.
      const mayPass = hasCode(error, "ErrStandby") || (!isWatching && isOutage(error));
      if (hasCode(error, "ErrCompacted")) revision = undefined;
      else if (!hasStarted || !mayPass) throw error;
      if (follower.servers?.isClusterReplaced)
        throw new KVError("not-done", "Unreachable", `${(error as KVError).message}; ${restartAdvice}`);
      tell((error as KVError).message);
      follower.delayed(errorCause(error, follower.servers ?? { tlsProblems: [] }));
      await scope.sleep(reloadPauseMs);
    }
  }
}

/** Whether the follower's state still equals `records`. A reverted cluster may not have reached their revision again. */
function stillHolds(records: AsyncIterable<ScannedRecord>, follower: RangeFollower): Promise<boolean> {
  return follower.has(records).catch((error: unknown) => {
    if (hasCode(error, "ErrFutureRevision")) return false;
    throw error;
  });
}

export function isOutage(error: unknown): boolean {
  return (
    error instanceof KVError && error.outcome === "not-done" && !["Aborted", "Closed"].includes(error.code)
  );
}
