/**
 * Bounds the time that a server spends on TLS handshakes in one iteration of the event loop, so that a crowd of new clients
 * delays no heartbeat.
 */

import { Queue } from "../../lib/queue.ts";
import { performance, setImmediate } from "../real-timers.ts";

const iterationMsMax = 10;

/**
 * The newest handshake runs first. Under overload the oldest is the one whose client is about to give up, so in the order
 * of arrival none would finish, and a member's dial would wait behind the crowd.
 */
const waiting = new Queue<Handshake>();
/** Undefined before the first handshake of this iteration. */
let spentMs: number | undefined;

export interface Handshake {
  /** Undefined once the connection has ended. */
  run: (() => void) | undefined;
}

/** Runs the costly step of a handshake, now or in a later iteration. A connection that waits for its peer costs nothing. */
export function runHandshake(handshake: Handshake): void {
  while (waiting.length > 0 && waiting.first!.run === undefined) waiting.shift();
  waiting.push(handshake);
  runAllowed();
}

function runAllowed(): void {
  if (waiting.length === 0) return;
  if (spentMs === undefined) {
    spentMs = 0;
    setImmediate(beginIteration);
  }
  while (spentMs < iterationMsMax && waiting.length > 0) {
    const beganMs = performance.now();
    waiting.pop().run?.();
    spentMs += performance.now() - beganMs;
  }
}

function beginIteration(): void {
  spentMs = undefined;
  runAllowed();
}
