import { copyBetween } from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { type Steps, stepBytes } from "../execution.ts";
import { endsSlice, mayVisit, RangeScan, type SliceLimits } from "../scan.ts";
import type { StoredRow } from "../state-store.ts";
import type { Pin } from "./pin.ts";

/** A read gives up when it has met this many overdue keys. */
const overdueKeysMax = 1024;

/** A read that runs in slices, while commands are applied between them. */
export abstract class PinnedRead<Outcome> {
  readonly pin: Pin;
  #steps: Steps<Outcome | "overdue"> | undefined;
  /** The limits of the slice that runs. Undefined once a scan has used them up. */
  #limits: SliceLimits | undefined;

  constructor(pin: Pin) {
    this.pin = pin;
  }

  /** About how much memory it keeps between two slices. */
  abstract readonly heldBytes: number;
  /** See `Execution.readBytes`. */
  protected abstract readonly readBytes: number;
  protected abstract run(): Steps<Outcome | "overdue">;

  /** Runs one slice. Returns undefined if there is more to do, and "overdue" if the read must begin anew later. */
  advance(limits: SliceLimits): Outcome | "overdue" | undefined {
    const { waits, overdueKeys } = this.pin;
    this.#steps ??= this.run();
    this.#limits = limits;
    for (let visits = 0; !waits.isWaiting && mayVisit(visits, 0, limits); visits++) {
      const { readBytes } = this;
      const { done, value } = this.#steps.next();
      if (done === true) return overdueKeys.length > 0 ? "overdue" : value;
      if (overdueKeys.length >= overdueKeysMax) return "overdue";
      if (this.#limits === undefined) break;
      if (this.readBytes - readBytes > stepBytes && !limits.hasTime()) break;
    }
    this.pin.keep();
    return undefined;
  }

  /** Releases the files and memtables that it reads. */
  close(): void {
    this.#steps?.return("overdue");
    this.pin.release();
  }

  /** Adds the overdue keys of a range to those of the pin. With a limit, it ends after that many other keys. */
  protected *findOverdue(range: KeyRange, limit = 0, isReverse = false): Steps<void> {
    const { deadline, overdueKeys, waits } = this.pin;
    if (deadline === undefined) return;
    const scan = new RangeScan(this.pin, range, isReverse);
    let shownCount = 0;
    let isDone = false;
    const sink = {
      needsValues: false,
      bytes: 0,
      hasEnough: false,
      take(row: StoredRow): boolean {
        if (deadline.hasPassed(row)) overdueKeys.push(copyBetween(row.bytes, row.keyStart + 1, row.keyEnd));
        else shownCount++;
        sink.bytes += row.keyEnd - row.keyStart;
        sink.hasEnough = (limit > 0 && shownCount === limit) || overdueKeys.length >= overdueKeysMax;
        return true;
      },
    };
    const slice = (limits: SliceLimits): void => {
      const { count } = scan;
      try {
        isDone = scan.advance(sink, limits) === "done";
      } catch (error) {
        endsSlice(error, scan.count > count);
      }
    };
    while (!waits.attempt(slice, this.#limits!) || !isDone) {
      this.#limits = undefined;
      yield;
    }
  }
}
