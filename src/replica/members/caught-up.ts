import type { Progress } from "../../raft/progress.ts";
import { windowBytesMax } from "../replica-limits.ts";

/**
 * A learner may become a voter when it is at most this many log entries behind. The number is small enough for the learner
 * to catch up quickly.
 */
const learnerLagEntriesMax = 5_000;
/**
 * A learner may become a voter when its log is at most this many bytes behind. The limit is twice `windowBytesMax`,
 * because even a healthy follower can have `windowBytesMax` bytes in flight.
 */
const learnerLagBytesMax = 2 * windowBytesMax;

/** The progress of a learner, as the leader knows it. */
export interface LearnerProgress {
  readonly progress: Pick<Progress, "state" | "match" | "isHeard"> | undefined;
  /** How far the learner is behind, as far as the leader knows: in entries (`lag`) and in estimated bytes (`lagBytes`). */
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
 * Returns a message for the operator that says why a learner must not become a voter yet, or undefined if it has caught
 * up. Promoting it too early could stall commits while it catches up.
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
