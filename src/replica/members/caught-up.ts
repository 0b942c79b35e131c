import type { Progress } from "../../raft/progress.ts";
import { windowBytesMax } from "../replica-limits.ts";

/** A learner may become a voter when it lacks at most this many entries of the log, which it gets within a moment. */
const learnerLagEntriesMax = 5_000;
/**
 * A learner may become a voter when the entries that it lacks take at most this many bytes. Even a follower that keeps
 * up may lack `windowBytesMax` bytes, which are on the way to it. Twice as much is allowed.
 */
const learnerLagBytesMax = 2 * windowBytesMax;

/** The progress of a learner, as the leader knows it. */
export interface LearnerProgress {
  readonly progress: Pick<Progress, "state" | "match" | "isHeard"> | undefined;
  /** The number of entries that the learner may lack, and about how many bytes they take. */
  readonly lag: number;
  readonly lagBytes: number;
  /** How much of a snapshot the leader has sent to the learner. Undefined if no transfer is in progress. */
  readonly sent: SentState | undefined;
}

export interface SentState {
  readonly sentBytes: number;
  /** The approximate size of the whole snapshot. */
  readonly bytes: number;
}

/**
 * Returns why a learner must not become a voter yet. The text is for people. Returns undefined when the learner has
 * caught up. If a voter lacks the state or much of the log, commits may have to wait until it has got them.
 */
export function whyNotCaughtUp({ progress, lag, lagBytes, sent }: LearnerProgress): string | undefined {
  if (progress?.isHeard !== true) return "the leader has not heard from it recently";
  if (sent !== undefined && progress.state !== "replicate")
    return `its state is being sent, ${megabytes(sent.sentBytes)} of about ${megabytes(sent.bytes)} MB`;
  if (progress.state === "snapshot") return "it has no state yet";
  if (progress.state !== "replicate" || progress.match === 0)
    return "the leader does not know yet what it has";
  if (lag > learnerLagEntriesMax || lagBytes > learnerLagBytesMax)
    return `it lacks ${lag} entries of the log, about ${megabytes(lagBytes)} MB`;
  return undefined;
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(1);
}
