import { BunClock } from "./bun-clock.ts";
import type { Clock } from "./clock.ts";

/** Yield to the event loop this often, in ms, so that signals, probes and the messages to systemd are handled. */
const sliceMs = 50;

/** Runs a generator to its end. Between its turns, `show` gets the progress, and may throw to end the work. */
export async function runInSlices<Progress, Result>(
  steps: Generator<Progress, Result>,
  show: (progress: Progress) => void,
  clock: Clock = new BunClock(),
): Promise<Result> {
  using own = steps;
  for (let sliceEndsMs = 0; ;) {
    const step = own.next();
    if (step.done) return step.value;
    if (clock.monotonicMs() < sliceEndsMs) continue;
    await new Promise<void>((resume) => clock.soon(resume));
    show(step.value);
    sliceEndsMs = clock.monotonicMs() + sliceMs;
  }
}
