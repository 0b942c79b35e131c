import type { Connection } from "../../rpc/connection.ts";
import type { ConnectionInfo } from "./connection-info.ts";

/**
 * The connections with replies that were not sent yet. `flush` sends them all, at the end of an iteration of the event loop.
 */
export class DirtyConnections {
  readonly #connections: Connection<ConnectionInfo>[] = [];
  readonly #schedule: () => void;
  /**
   * True if `flush` is certain to run later in this iteration of the event loop. While it is true, a new reply does not have
   * to schedule a flush.
   */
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

  /**
   * Tells this class that the caller will call `flush` later in this iteration of the event loop. Until then, `mark` does
   * not schedule a flush.
   */
  iterationBegins(): void {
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
