import { type Scope, Task } from "../env/tasks/scope.ts";
import type { Connection } from "./connection.ts";
import { SilenceDetector } from "./silence.ts";
import { keepAliveEveryMs, keepAliveMissesMax } from "./wire-limits.ts";

/**
 * Pings idle incoming connections, and closes those that do not answer for a minute. Otherwise a connection from a machine
 * that lost power or network would stay open for ever. A connection that answers the pings may stay idle without limit.
 */
export class KeepAlive<Context> {
  readonly #scope: Scope;
  readonly #silences = new Map<Connection<Context>, SilenceDetector>();
  readonly #checks: Task;

  constructor(scope: Scope) {
    this.#scope = scope;
    this.#checks = new Task(scope, () => {
      for (const [connection, silence] of [...this.#silences]) check(connection, silence);
      return keepAliveEveryMs;
    });
  }

  add(connection: Connection<Context>): void {
    this.#silences.set(connection, new SilenceDetector(this.#scope.clock, keepAliveEveryMs));
    this.#checks.start(keepAliveEveryMs);
  }

  /** Stops the pings to a connection. Does nothing when the connection was not added. */
  remove(connection: Connection<Context>): void {
    this.#silences.delete(connection);
    if (this.#silences.size === 0) this.#checks.cancel();
  }
}

function check<Context>(connection: Connection<Context>, silence: SilenceDetector): void {
  if (!connection.isOpen) return;
  const misses = silence.check(connection.link.takeHeard());
  const text = `nothing came from it for ${(misses * keepAliveEveryMs) / 1000} s, although it was asked for a sign`;
  if (misses >= keepAliveMissesMax) connection.terminate({ cause: "lost", text });
  else if (misses > 0) connection.ping();
}
