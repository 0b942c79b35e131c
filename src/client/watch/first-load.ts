import { warn } from "../../env/warn.ts";
import { type CallContext, timeoutOf } from "../call-options.ts";
import { hasCode } from "../kv-error.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import { isOutage, reloadPauseMs } from "./keep-following.ts";

/** Long enough for an election, and for leaving a leader that hangs. */
const leaderPatienceMs = 2000;
/** A longer wait for the first server gets a warning, because a wrong address looks like an outage. */
const silentMsMax = 10_000;

/** A linearizable load has its revision. A stale one has the reason why no leader answered. */
export type FirstLoad =
  | { readonly revision: number; readonly outage?: undefined }
  | { readonly revision: undefined; readonly outage: string };

/** The first load of a cache with `stale`: from the leader, or else from any member, in turns until the time is up. */
export async function loadFromAny(
  { scope, timeoutMs: defaultMs }: CallContext,
  range: ScanOptions,
  load: (range: ScanOptions) => Promise<number>,
): Promise<FirstLoad> {
  const timeoutMs = timeoutOf(range, defaultMs);
  const deadlineMs = scope.clock.monotonicMs() + timeoutMs;
  const leftMs = (): number => Math.max(1, deadlineMs - scope.clock.monotonicMs());
  let warnAtMs = scope.clock.monotonicMs() + silentMsMax;
  for (;;) {
    let outage: Error;
    try {
      return { revision: await load({ ...range, timeoutMs: Math.min(leaderPatienceMs, leftMs() / 2) }) };
    } catch (error) {
      if (!mayPass(error)) throw error;
      outage = error as Error;
    }
    try {
      await load({ ...range, stale: true, timeoutMs: leftMs() });
      return { revision: undefined, outage: outage.message };
    } catch (error) {
      // The leader is `Unreachable` only with the client's option `failFast`.
      if (!mayPass(error) || hasCode(outage, "Unreachable") || leftMs() <= 2 * reloadPauseMs) throw error;
    }
    if (scope.clock.monotonicMs() >= warnAtMs) {
      warnAtMs = Number.POSITIVE_INFINITY;
      warn("KVRAFT_CACHE_WAITS", `A cache of kvraft still waits for a server: ${outage.message}`);
    }
    await scope.sleep(reloadPauseMs);
  }
}

function mayPass(error: unknown): boolean {
  return isOutage(error) || hasCode(error, "ErrCompacted");
}
