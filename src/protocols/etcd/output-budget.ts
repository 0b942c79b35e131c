import type { Limits } from "../../config/config.ts";
import { type Scope, Task } from "../../env/tasks/scope.ts";

/** A connection, or a request to the gateway. */
export interface Consumer {
  /** Called when memory has been freed, so that the consumer's calls may be able to send again. */
  resume(): void;
  /** Called every few seconds. Ends the calls for which `Backlog.isStalled` holds. */
  cutOffStalled(): void;
}

const checkEveryMs = 5_000;
/** A call that pins a revision ends after so many checks without progress. */
const idleChecksMax = 12;
/** While memory is tight, a consumer with more unsent bytes waits. */
export const tightConsumerBytes = 64 * 1024;
/** A call sends nothing more while it has this many unsent bytes. */
export const callBytesMax = 256 * 1024;

/**
 * The memory of all unsent responses of the port. Calls wait for it, long before `limits.clientBytes` would cost a
 * connection: first those of consumers that have a backlog, then all.
 */
export class OutputBudget {
  readonly consumers = new Set<Consumer>();
  readonly #check: Task;
  readonly #tightBytes: number;
  readonly #spareBytesMax: number;
  readonly #waiting = new Set<Consumer>();
  #bytes = 0;

  constructor(
    scope: Scope,
    { clientBytes, clientOutputBytes }: Pick<Limits, "clientBytes" | "clientOutputBytes">,
  ) {
    this.#check = new Task(scope, () => {
      for (const consumer of this.consumers) consumer.cutOffStalled();
      return this.#bytes === 0 ? undefined : checkEveryMs;
    });
    this.#tightBytes = Math.floor(clientBytes / 4);
    this.#spareBytesMax = Math.min(Math.floor(clientBytes / 8), clientOutputBytes);
  }

  /** How many more bytes large lists may collect, to avoid a second pass. That alone never makes memory tight. */
  get spareBytes(): number {
    return this.#spareBytesMax - this.#bytes;
  }

  get isTight(): boolean {
    return this.#bytes > this.#tightBytes;
  }

  get isFull(): boolean {
    return this.#bytes > 2 * this.#tightBytes;
  }

  get problem(): string {
    return `the client does not read its responses, and those of all clients hold more than ${this.#tightBytes} bytes`;
  }

  /** Counts more bytes, or fewer. */
  add(bytes: number): void {
    if (bytes > 0) {
      this.#bytes += bytes;
      return void this.#check.start(checkEveryMs);
    }
    const { isTight, isFull } = this;
    this.#bytes += bytes;
    if (isTight !== this.isTight || isFull !== this.isFull)
      for (const consumer of [...this.#waiting]) {
        this.#waiting.delete(consumer);
        consumer.resume();
      }
  }

  /** Whether the consumer must wait for memory before it sends more. If so, its `resume` is called later. */
  mustWait(consumer: Consumer, unsentBytes: number): boolean {
    const mustWait = unsentBytes > tightConsumerBytes ? this.isTight : this.isFull;
    if (mustWait) this.#waiting.add(consumer);
    return mustWait;
  }

  leave(consumer: Consumer): void {
    this.consumers.delete(consumer);
    this.#waiting.delete(consumer);
  }
}

/** The unsent bytes of one call, and how fast its client takes them. */
export class Backlog {
  bytes = 0;
  sentBytes = 0;
  #bytesAtCheck = 0;
  #sentAtCheck = 0;
  #idleChecks = 0;

  /**
   * Whether the client reads so slowly that its call should be ended. `mayIdle` is true if the call holds nothing but these
   * bytes, as a watch does.
   */
  isStalled(budget: OutputBudget, mayIdle: boolean): boolean {
    const [due, sent] = [this.#bytesAtCheck, this.sentBytes - this.#sentAtCheck];
    this.#bytesAtCheck = this.bytes;
    this.#sentAtCheck = this.sentBytes;
    this.#idleChecks = due > 0 && sent === 0 ? this.#idleChecks + 1 : 0;
    // While the budget is full, all calls wait, so a client that reads only a trickle also counts as stalled.
    if (budget.isFull) return sent < due / 8;
    return budget.isTight ? this.#idleChecks > 0 : !mayIdle && this.#idleChecks >= idleChecksMax;
  }
}
