import { assert } from "../../../src/lib/assert.ts";
import type { Entry, RaftMessage, Term } from "../../../src/raft/types.ts";
import { decodeCommand } from "../../../src/wire/command.ts";

type Heartbeat = Extract<RaftMessage, { kind: "heartbeat" }>;

/**
 * Checks that a change of the leader costs a lease nothing. Lease time stands still from the last heartbeat or command of the
 * earlier leaders until the new leader has committed its first entry.
 */
export class LeaderChangeChecker {
  readonly #rateMax: number;
  /** The last heartbeat of each term. A heartbeat gets its time after it has left the core. */
  readonly #heartbeats = new Map<Term, Heartbeat>();
  /** The highest time of the heartbeats before that one. A deposed leader's last one may have an older time. */
  readonly #toldMs = new Map<Term, number>();
  /** For each term, when its first entry was committed, and the lease time of the log before this entry. */
  readonly #starts = new Map<Term, { readonly atMs: number; readonly logMs: number }>();
  #lastIndex = 0;
  #logMs: number;

  /** `rateMax` is the rate of the fastest clock. `leaseMs` is the lease time at which the cluster begins. */
  constructor(rateMax: number, leaseMs: number) {
    this.#rateMax = rateMax;
    this.#logMs = leaseMs;
  }

  sent(messages: readonly RaftMessage[]): void {
    for (const message of messages) {
      if (message.kind !== "heartbeat") continue;
      this.#toldMs.set(message.term, this.#highestMsOf(message.term));
      this.#heartbeats.set(message.term, message);
    }
  }

  #highestMsOf(term: Term): number {
    return Math.max(this.#toldMs.get(term) ?? 0, this.#heartbeats.get(term)?.timeMs ?? 0);
  }

  committed(entries: readonly Entry[], nowMs: number): void {
    for (const { index, term, kind, data } of entries) {
      if (index <= this.#lastIndex) continue;
      this.#lastIndex = index;
      if (!this.#starts.has(term)) this.#starts.set(term, { atMs: nowMs, logMs: this.#logMs });
      if (kind === "command") this.#logMs = Math.max(this.#logMs, decodeCommand(data).timeMs);
    }
  }

  heard(message: RaftMessage, nowMs: number): void {
    if (message.kind !== "heartbeat") return;
    const { term, timeMs = 0 } = message;
    const { atMs, logMs } = this.#starts.get(term) ?? { atMs: nowMs, logMs: this.#logMs };
    let beforeMs = logMs;
    for (const last of this.#heartbeats.values())
      if (last.term < term) beforeMs = Math.max(beforeMs, this.#highestMsOf(last.term));
    const costMs = Math.floor(timeMs - beforeMs - (nowMs - atMs) * this.#rateMax);
    if (costMs > 1) assert(false, `the change to the leader of term ${term} costs each lease ${costMs} ms`);
  }
}
