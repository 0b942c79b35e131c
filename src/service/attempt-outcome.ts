/**
 * Decides when the origin of a tagged write may send it again. See `TaggedWrites`.
 *
 * An attempt is transmitted once, and only the leader of its term appends it. So all entries with its tag have one term and
 * one index. The origin has applied every entry that may have the tag in two cases:
 *
 * 1. It has applied an entry of a later term. The terms in a log never fall, so no entry of the attempt's term follows.
 * 2. The leader of the attempt's own term has closed the attempt, and the origin has applied the index that this leader
 *    named. The leader appends the tag at no later index, whether it commits or not.
 *
 * A closing says nothing about an attempt of an earlier term. The closing leader may never commit. An earlier leader can
 * return, as in figure 8 of the Raft paper, and commit its own entries at the named index, with the tag behind them.
 */

import type { EntryId, Index, Term } from "../raft/types.ts";

export interface AttemptId {
  /** Rises with each attempt of one start of the origin. */
  readonly number: number;
  readonly term: Term;
}

/** The promise of the leader of `term` that it appends no attempt up to `number` behind `index`. */
export interface AttemptClosing extends AttemptId {
  readonly index: Index;
}

/** Whether a member that has applied the log up to `applied` has passed each entry that may have the attempt's tag. */
export function isOver(attempt: AttemptId, applied: EntryId, closing: AttemptClosing | undefined): boolean {
  if (attempt.term < applied.term) return true;
  if (closing === undefined || closing.term !== attempt.term) return false;
  return attempt.number <= closing.number && closing.index <= applied.index;
}

/** Whether a snapshot has replaced entries that the origin had not applied when it sent the attempt. */
export function isHidden(attempt: { readonly appliedIndex: Index }, snapshotIndex: Index): boolean {
  return attempt.appliedIndex < snapshotIndex;
}
