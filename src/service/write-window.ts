import type { LogCommand } from "../wire/log-command.ts";
import type { Transaction, TxnOperation } from "../wire/transaction/transaction.ts";

/** Work is measured in bytes. A key costs the members about as much CPU time as this many bytes of a value. */
const keyWork = 1024;
/** A smaller window would save a few ms of latency, and make the batches too small to be efficient. */
const windowWorkMin = 768 * keyWork;
/**
 * When it first holds a write back, the window gets `windowWorkMin` for each this many ms of the base latency. From the
 * minimum, it would take a burst on slow disks many round trips to widen it.
 */
const initialWindowMs = 8;
/**
 * A write may take this many ms, plus a multiple of its time on an idle pipeline. A full pipeline needs that multiple: a
 * write waits for the previous sync of the leader, for that of a follower, and then for its own.
 */
const queueMs = 10;
const baseFactor = 3;
/** A probe empties the pipeline for one or two round trips, so probes are this many round trips apart, within limits. */
const probeEveryTrips = 50;
const probeEveryMsMin = 1000;
const probeEveryMsMax = 10_000;
/** The window during a probe. It still has room for a client with a few dozen small writes. */
const probeWork = windowWorkMin / 8;

/** Estimates the work of a command whose encoding has `bytes`. A range counts as one key, because its size is unknown. */
export function workOfCommand(command: LogCommand, bytes: number): number {
  return bytes + keyWork * (command.type === "transaction" ? Math.max(1, keysOf(command.transaction)) : 1);
}

function keysOf({ comparisons, ifTrue, ifFalse }: Transaction): number {
  return comparisons.length + Math.max(keysOfBranch(ifTrue), keysOfBranch(ifFalse));
}

function keysOfBranch(operations: readonly TxnOperation[]): number {
  let keys = 0;
  for (const operation of operations)
    keys += operation.type === "transaction" ? keysOf(operation.transaction) : 1;
  return keys;
}

/**
 * How much work may be in flight, so that the pipeline stays full and little work waits for a CPU. As in TCP's delay-based
 * congestion control, the window follows the latency of the writes, compared with the base latency of an idle pipeline. So
 * a slow disk or a distant member widens the window, and a backlog narrows it.
 *
 * Under lasting load no write sees an idle pipeline. So from time to time a probe lets it drain, like BBR's ProbeRTT.
 */
export class WriteWindow {
  #work = windowWorkMin;
  /** The shortest latency since the last probe began, and between the two last probes. */
  #shortestMs = Number.POSITIVE_INFINITY;
  #shortestBeforeMs = Number.POSITIVE_INFINITY;
  #probedAtMs = Number.NEGATIVE_INFINITY;
  #startedCount = 0;
  #endedCount = 0;
  /** While a probe waits for the earlier writes, their number. Otherwise 0. */
  #drainsUpTo = 0;
  /** After that, the number of the first write that can end the probe. Otherwise 0. */
  #probeNumber = 0;

  get work(): number {
    return this.#drainsUpTo > 0 || this.#probeNumber > 0 ? probeWork : this.#work;
  }

  /**
   * How much held work may start in one iteration of the event loop. A whole window would travel as one batch, so that the
   * disks and the CPU would wait for each other.
   */
  get batchWork(): number {
    return this.#work / 2;
  }

  get #baseMs(): number {
    return Math.min(this.#shortestMs, this.#shortestBeforeMs);
  }

  /** Returns the number of the write, for `ended`. */
  started(): number {
    return ++this.#startedCount;
  }

  /** Call this while the window holds writes back. */
  probeIfDue(nowMs: number): void {
    if (this.#probedAtMs === Number.NEGATIVE_INFINITY && this.#baseMs < Number.POSITIVE_INFINITY) {
      // So far, the pipeline was idle enough to show the base latency.
      this.#probedAtMs = nowMs;
      this.#work = Math.max(this.#work, (windowWorkMin * this.#baseMs) / initialWindowMs);
    }
    const everyMs = Math.min(probeEveryMsMax, Math.max(probeEveryMsMin, probeEveryTrips * this.#baseMs));
    if (nowMs - this.#probedAtMs < everyMs || this.#endedCount === this.#startedCount) return;
    this.#probedAtMs = nowMs;
    this.#shortestBeforeMs = this.#shortestMs;
    this.#shortestMs = Number.POSITIVE_INFINITY;
    this.#drainsUpTo = this.#startedCount;
  }

  ended(number: number): void {
    this.#endedCount++;
    if (number >= this.#probeNumber) this.#probeNumber = 0;
    if (this.#drainsUpTo === 0 || this.#endedCount < this.#drainsUpTo) return;
    this.#drainsUpTo = 0;
    this.#probeNumber = this.#startedCount + 1;
  }

  /** Adapts the window to a write that has gone through the log. It grows only while it `isLimiting`. */
  measured(work: number, latencyMs: number, isLimiting: boolean): void {
    this.#shortestMs = Math.min(this.#shortestMs, latencyMs);
    const targetMs = queueMs + baseFactor * this.#baseMs;
    if (latencyMs < targetMs && !isLimiting) return;
    const change = (work * (targetMs - latencyMs)) / Math.max(targetMs, latencyMs);
    this.#work = Math.max(windowWorkMin, this.#work + change);
  }
}
