import type { Clock } from "../env/clock.ts";

/** A smaller step of the wall clock is a correction by NTP. No process is saved and resumed that quickly. */
const jumpMsMin = 2_000;

/**
 * Notices that this process may be one of several copies. A snapshot of a process or of its machine can be resumed many
 * times, and the copies would share all that the client regards as its own, such as its session.
 */
export class CopyDetector {
  readonly #clock: Clock;
  #offsetMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#offsetMs = this.#presentOffsetMs;
  }

  /** Whether the wall clock has run ahead of the monotonic one since the last call, as during a suspend or a snapshot. */
  hasResumed(): boolean {
    const before = this.#offsetMs;
    this.#offsetMs = this.#presentOffsetMs;
    return this.#offsetMs - before >= jumpMsMin;
  }

  get #presentOffsetMs(): number {
    return this.#clock.wallMs() - this.#clock.monotonicMs();
  }
}
