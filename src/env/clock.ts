/** A scheduled call. `cancel` may be called more than once, and after the call has run. */
export interface Timer {
  cancel(): void;
}

/** Tells the time and starts timers. */
export interface Clock {
  /** Returns a time in ms that never goes backwards. Its origin is arbitrary, so do not compare values across processes. */
  monotonicMs(): number;
  /** Returns the whole milliseconds since 1970. This time may jump, so use `monotonicMs` to measure durations. */
  wallMs(): number;
  /** Calls `run` once, after at least `ms` milliseconds. */
  after(ms: number, run: () => void): Timer;
  /** Like `setImmediate`: calls `run` once, after the handlers for all I/O that has already arrived. */
  soon(run: () => void): void;
}
