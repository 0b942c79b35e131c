import { Queue } from "../../lib/queue.ts";
import { setImmediate } from "../real-timers.ts";

/** Cleaning up after a connection takes up to 0.1 ms, mostly in promises that run later, so the limit is a count. */
const perIterationMin = 64;
/** A long queue is worked off faster, so that it cannot grow for ever while connections come and go. */
const partsMax = 64;

const waiting = new Queue<() => void>();
/** How many more reports this iteration of the event loop allows. Undefined before its first one. */
let allowed: number | undefined;

/**
 * Runs `report`, which tells a handler that its connection has ended or closed. Reports keep their order, and are spread
 * over iterations of the event loop: thousands of connections close together when a proxy restarts, and cleaning up after
 * all of them at once would take as long as an election timeout.
 */
export function reportEnding(report: () => void): void {
  waiting.push(report);
  runAllowed();
}

function runAllowed(): void {
  if (waiting.length === 0) return;
  if (allowed === undefined) {
    allowed = Math.max(perIterationMin, Math.ceil(waiting.length / partsMax));
    setImmediate(beginIteration);
  }
  while (allowed > 0 && waiting.length > 0) {
    allowed--;
    waiting.shift()();
  }
}

function beginIteration(): void {
  allowed = undefined;
  runAllowed();
}
