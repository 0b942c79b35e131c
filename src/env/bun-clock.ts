import type { Clock, Timer } from "./clock.ts";
import { clearTimeout, performance, setImmediate, setTimeout } from "./real-timers.ts";

/** The longest delay (ms) that `setTimeout` supports, about 24 days. A timer with a longer delay would fire at once. */
const timerMsMax = 2 ** 31 - 1;

/** The real clock. A pending timer keeps the process alive, so cancel timers that are no longer needed. */
export class BunClock implements Clock {
  monotonicMs(): number {
    // `Number` changes no value. It only tells the JIT compiler the type.
    return Number(performance.now());
  }

  wallMs(): number {
    return Math.floor(Date.now());
  }

  after(ms: number, run: () => void): Timer {
    if (ms > timerMsMax) return this.#afterParts(ms, run);
    const handle = setTimeout(run, ms);
    return { cancel: () => clearTimeout(handle) };
  }

  soon(run: () => void): void {
    setImmediate(run);
  }

  #afterParts(ms: number, run: () => void): Timer {
    let timer = this.after(timerMsMax, () => {
      timer = this.after(ms - timerMsMax, run);
    });
    return { cancel: () => timer.cancel() };
  }
}
