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

/** The servers take turns, so that the dials to one that hangs do not delay those to the others. */
const waitingByServer = new Map<string, Set<() => void>>();
let turns = 0;

/** Calls `begin`, at once if a turn is free, unless `scope` closes first. The dial must close `scope` when it ends. */
export function awaitHandshakeTurn(scope: Scope, server: string, begin: () => void): void {
  const take = (): void => {
    hold(scope);
    begin();
  };
  if (turns < turnsMax) return take();
  const waiting = waitingByServer.get(server) ?? new Set();
  waitingByServer.set(server, waiting.add(take));
  scope.onClose(() => {
    if (waiting.delete(take) && waiting.size === 0) waitingByServer.delete(server);
  });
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
  const [first] = waitingByServer;
  if (first === undefined) return;
  const [server, waiting] = first;
  const [next] = waiting;
  waiting.delete(next!);
  waitingByServer.delete(server);
  if (waiting.size > 0) waitingByServer.set(server, waiting);
  next!();
}
