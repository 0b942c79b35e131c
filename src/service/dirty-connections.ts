import type { Connection } from "../rpc/connection.ts";
import type { ConnectionInfo } from "./connection-info.ts";

/** The connections with replies that were not sent yet. `flush` sends them all, at the end of a turn of the event loop. */
export class DirtyConnections {
  readonly #connections: Connection<ConnectionInfo>[] = [];
  readonly #schedule: () => void;
  /** Whether a `flush` is certain to follow. If so, a new reply needs no further turn of the event loop. */
  #isFlushDue = false;

  constructor(schedule: () => void) {
    this.#schedule = schedule;
  }

  mark(connection: Connection<ConnectionInfo>): void {
    const info = connection.context!;
    if (info.isDirty) return;
    info.isDirty = true;
    this.#connections.push(connection);
    if (!this.#isFlushDue) this.#schedule();
  }

  /** Call at the start of work that ends with `flush`. */
  turnBegins(): void {
    this.#isFlushDue = true;
  }

  flush(): void {
    this.#isFlushDue = false;
    for (const connection of this.#connections) {
      connection.context!.isDirty = false;
      connection.flush();
    }
    this.#connections.length = 0;
  }
}
