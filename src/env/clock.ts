/** A scheduled call. `cancel` may be called more than once, and after the call has run. */
export interface Timer {
  cancel(): void;
}

/** Tells the time and starts timers. */
export interface Clock {
  /**
   * Returns the milliseconds since some moment in the past. This time never jumps back. Do not compare it with the time
   * of another process, which counts from another moment.
   */
  monotonicMs(): number;
  /**
   * Returns the whole milliseconds since 1970. This time may jump, so it is only used as a time stamp for people and
   * in log entries.
   */
  wallMs(): number;
  /** Calls `run` once, after at least `ms` milliseconds. */
  after(ms: number, run: () => void): Timer;
  /** Like `setImmediate`: calls `run` once, after the handlers for all I/O that has already arrived. */
  soon(run: () => void): void;
}
