import { KvraftError } from "../../lib/error.ts";
import type { Moment } from "../backup-name.ts";
import { describeMoment } from "./chains.ts";

/** A restore takes the changes up to this revision and up to this time. At least one of the two is Infinity. */
export interface RestorePoint extends Moment {
  /** The times up to this revision do not count, because a clock was wrong. */
  readonly sinceRevision?: number;
}

export const latestPoint: RestorePoint = { revision: Infinity, timeMs: Infinity };

export function isBeyond({ revision, timeMs }: Moment, point: RestorePoint): boolean {
  return revision > point.revision || (timeMs > point.timeMs && revision > (point.sinceRevision ?? 0));
}

export function hasReached({ revision, timeMs }: Moment, point: RestorePoint): boolean {
  return revision >= point.revision || (timeMs >= point.timeMs && revision >= (point.sinceRevision ?? 0));
}

/** Returns the error for a point that lies behind a gap or corruption. `last` is the last moment before that. */
export function outOfReach(point: RestorePoint, problem: string, last: Moment | undefined): KvraftError {
  const advice =
    last === undefined
      ? "kvraft snapshot list shows what can be restored"
      : `the latest recoverable point is ${describeMoment(last)}: use --to ${last.revision}`;
  return new KvraftError("CORRUPTION", { action: actionOf(point), problem, advice });
}

export function actionOf({ revision, timeMs }: RestorePoint): string {
  if (revision !== Infinity) return `reach revision ${revision}`;
  return `reach ${timeMs === Infinity ? "the latest state" : new Date(timeMs).toISOString()}`;
}
