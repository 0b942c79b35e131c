import { type Steps, stepBytes } from "../execution.ts";
import { mayVisit, type PageLimits } from "../page-writer.ts";
import type { Pin } from "./pin.ts";

/** A read gives up when it has met this many overdue keys. */
const overdueKeysMax = 1024;

/** A read that runs in slices, while commands are applied between them. */
export abstract class PinnedRead<Outcome> {
  readonly pin: Pin;
  #steps: Steps<Outcome | "overdue"> | undefined;

  constructor(pin: Pin) {
    this.pin = pin;
  }

  /** About how much memory it keeps between two slices. */
  abstract readonly heldBytes: number;
  /** See `Execution.readBytes`. */
  protected abstract readonly readBytes: number;
  protected abstract run(): Steps<Outcome | "overdue">;

  /** Runs one slice. Returns undefined if there is more to do, and "overdue" if the read must begin anew later. */
  advance(limits: PageLimits): Outcome | "overdue" | undefined {
    const { waits, overdueKeys } = this.pin;
    this.#steps ??= this.run();
    for (let visits = 0; !waits.isWaiting && mayVisit(visits, 0, limits); visits++) {
      const { readBytes } = this;
      const { done, value } = this.#steps.next();
      if (done === true) return overdueKeys.length > 0 ? "overdue" : value;
      if (overdueKeys.length >= overdueKeysMax) return "overdue";
      if (this.readBytes - readBytes > stepBytes && !limits.hasTime()) break;
    }
    return undefined;
  }

  /** Releases the files and memtables that it reads. */
  close(): void {
    this.#steps?.return("overdue");
  }
}
