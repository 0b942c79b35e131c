import { assert } from "../lib/assert.ts";
import type { Index } from "./types.ts";

/**
 * Stores what the leader knows about the log of one follower. The follower is in one of three states:
 *
 * - `probe`: the leader does not know where the two logs agree. It sends one message at a time to find that place.
 * - `replicate`: the logs agree up to `match`. The leader sends further entries before the earlier ones are
 *   acknowledged, up to a limit.
 * - `snapshot`: the leader's log no longer holds the entries that the follower needs. The leader repeats its offer of a
 *   snapshot until the follower answers that it has these entries, or a snapshot that contains them.
 *
 * Invariant: match < next, and match never decreases.
 */
export class Progress {
  match: Index = 0;
  next: Index;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /** If true, the leader waits for a reply or a timeout before it sends this follower the next probe or snapshot offer. */
  isPaused = false;
  /**
   * Whether the next probe is a retry. A probe is an AppendEntries that tests whether the follower's log matches the
   * leader's. A retry carries no entries, because the entries that the leader sent earlier may still reach the follower.
   */
  isRetry = false;
  /**
   * Whether the follower has answered since the last quorum check (`Leader.checkQuorum`). Also true before the first
   * check.
   */
  isActive = true;
  /** Whether the follower replied in the previous interval of `Leader.checkQuorum`. `isActive` covers the current one. */
  wasActive = true;
  /**
   * The highest heartbeat number (`Heartbeat.context`) that this follower has echoed. Used to confirm linearizable reads.
   */
  confirmedContext = 0;
  /** The `context` (round number) and `commit` fields of the last heartbeat that was sent to this follower. */
  sentContext = 0;
  sentCommit: Index = 0;
  /**
   * Whether the leader includes this follower in the next round of extra heartbeats that confirm reads (ReadIndex). To save
   * messages, only the followers that formed the quorum in the previous round have this flag. Each periodic heartbeat sets
   * the flag for all followers again.
   */
  isAskedForReads = true;
  /** The unacknowledged AppendEntries messages, oldest first: each one's last entry index and its bytes of entry data. */
  readonly #inFlight: { last: Index; bytes: number }[] = [];
  #inFlightBytes = 0;
  #waitedTicks = 0;

  constructor(next: Index) {
    assert(next > 0, "the first entry has index 1");
    this.next = next;
  }

  /**
   * Creates a fresh `Progress` for a follower whose process has exited. The follower counts as inactive until it replies.
   */
  static ofSilentFollower(next: Index): Progress {
    const progress = new Progress(next);
    progress.isActive = false;
    progress.wasActive = false;
    return progress;
  }

  /** Whether the follower has replied recently: in the current or the previous interval of `Leader.checkQuorum`. */
  get isHeard(): boolean {
    return this.isActive || this.wasActive;
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes;
  }

  get inFlightCount(): number {
    return this.#inFlight.length;
  }

  sent(last: Index, bytes: number): void {
    assert(this.state === "replicate", "only a follower whose log is known is sent entries ahead");
    this.next = last + 1;
    this.#inFlight.push({ last, bytes });
    this.#inFlightBytes += bytes;
  }

  /**
   * Records that the follower has acknowledged the log up to `index`. Returns false for a late or duplicate reply that does
   * not advance `match`.
   */
  accepted(index: Index): boolean {
    let freed = 0;
    while (freed < this.#inFlight.length && this.#inFlight[freed]!.last <= index) {
      this.#inFlightBytes -= this.#inFlight[freed]!.bytes;
      freed++;
    }
    for (; freed > 0; freed--) this.#inFlight.shift();
    const isNew = index > this.match;
    if (isNew) {
      this.match = index;
      this.#waitedTicks = 0;
    }
    this.next = Math.max(this.next, index + 1);
    if (this.state !== "replicate") this.#become("replicate");
    return isNew;
  }

  /**
   * Handles a rejected AppendEntries: moves `next` back and probes from there. `index` is the rejected request's
   * `prev.index`. `agreement` is the highest index at which the two logs may still match. Returns false, and changes
   * nothing, if the rejection is stale.
   */
  refused(index: Index, agreement: Index): boolean {
    if (index <= this.match || this.state === "snapshot") return false;
    if (this.state === "probe" && index !== this.next - 1) return false;
    this.#become("probe");
    this.next = Math.max(this.match + 1, Math.min(index, agreement + 1));
    return true;
  }

  /**
   * Stops sending entries and snapshot offers to an unreachable follower until the next retry (see `tick`).
   *
   * It is safe to call this after every failed connection attempt: a repeated call neither delays the retry nor resets
   * `next`.
   */
  becomeUnreachable(): void {
    if (this.state === "replicate") this.#become("probe");
    this.isPaused = true;
    this.isRetry = true;
  }

  /** Switches to offering a snapshot, because the follower needs entries before the leader's `firstIndex`. */
  becomeSnapshot(firstIndex: Index): void {
    if (this.state !== "snapshot") this.#become("snapshot");
    this.next = firstIndex;
  }

  /**
   * Counts one tick of waiting for this follower's reply.
   * - A probe or snapshot offer is retried after `probeTicks`.
   * - In the state `replicate`, the sent entries count as lost after `stuckTicks` without progress. Probing starts again.
   */
  tick(probeTicks: number, stuckTicks: number): void {
    const isAhead = this.state === "replicate";
    const isWaiting = isAhead ? this.#inFlight.length > 0 : this.isPaused;
    if (!isWaiting) {
      this.#waitedTicks = 0;
      return;
    }
    this.#waitedTicks++;
    if (this.#waitedTicks < (isAhead ? stuckTicks : probeTicks)) return;
    if (isAhead) this.#become("probe");
    this.#waitedTicks = 0;
    this.isPaused = false;
    this.isRetry = true;
  }

  #become(state: Progress["state"]): void {
    this.state = state;
    this.next = this.match + 1;
    this.isPaused = false;
    this.isRetry = false;
    this.#waitedTicks = 0;
    this.#inFlight.length = 0;
    this.#inFlightBytes = 0;
  }
}
