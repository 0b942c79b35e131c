/**
 * Bounds the TLS handshakes that the clients of one process run at once. If hundreds of them share too little CPU time, they
 * all miss their deadlines together, and begin again for ever.
 */

import type { Scope } from "../env/tasks/scope.ts";

const turnsMax = 32;
/**
 * A turn ends with its dial, or after this many ticks. Each tick needs an iteration of the event loop, so a busy process
 * gets the iterations that a handshake needs, and an idle one does not wait long for a distant or hanging server.
 */
const turnTicks = 5;
const tickMs = 10;

const waiting = new Set<() => void>();
let turns = 0;

/** Calls `begin`, at once if a turn is free, unless `scope` closes first. The dial must close `scope` when it ends. */
export function awaitHandshakeTurn(scope: Scope, begin: () => void): void {
  const take = (): void => {
    hold(scope);
    begin();
  };
  if (turns < turnsMax) return take();
  waiting.add(take);
  scope.onClose(() => waiting.delete(take));
}

function hold(scope: Scope): void {
  turns++;
  const closing = scope.onClose(pass);
  const tick = (left: number): void => {
    if (left > 0) return void scope.after(tickMs, () => tick(left - 1));
    closing.cancel();
    pass();
  };
  tick(turnTicks);
}

function pass(): void {
  turns--;
  const [next] = waiting;
  if (next === undefined) return;
  waiting.delete(next);
  next();
}
