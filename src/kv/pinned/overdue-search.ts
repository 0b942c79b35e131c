import type { Bytes } from "../../lib/bytes.ts";
import { isAboutLeases, isList, mayBePartOfList, type RangeRead } from "../../wire/range-read.ts";
import type { Steps } from "../execution.ts";
import { allKeys, onlyLeaseIn } from "../users/permissions.ts";
import type { Deadline, Pin } from "./pin.ts";
import { PinnedRead } from "./pinned-read.ts";

/** Looks for overdue keys and leases that any page of a read would show, because all pages have the first one's revision. */
export class OverdueSearch extends PinnedRead<"none"> {
  readonly heldBytes = 0;
  protected readBytes = 0;
  readonly #read: RangeRead;

  constructor(pin: Pin, read: RangeRead) {
    super(pin);
    this.#read = read;
  }

  protected *run(): Steps<"none" | "overdue"> {
    const { keys, limit, isReverse } = this.#read;
    const { deadline } = this.pin;
    if (deadline === undefined) return "none";
    if (isList(keys)) yield* mayBePartOfList(keys) ? this.findOverdue(allKeys) : this.#among(keys);
    else if (isAboutLeases(this.#read)) return yield* this.#inLeases(deadline, onlyLeaseIn(keys));
    else yield* this.findOverdue(keys, limit, isReverse);
    return "none";
  }

  *#among(keys: Iterable<Bytes>): Steps<void> {
    const { waits, meets } = this.pin;
    for (const key of keys) {
      while (!waits.attempt(meets, key)) yield;
      this.readBytes += key.length;
      yield;
    }
  }

  /** Without `lease`, the read is about all leases. It shows how many keys each has. */
  *#inLeases(deadline: Deadline, lease: string | undefined): Steps<"none" | "overdue"> {
    const { leases } = this.pin;
    if (lease === undefined && deadline.areLeasesDue) return "overdue";
    const isOver = lease !== undefined && leases.get(lease) !== undefined && deadline.hasPassed({ lease });
    if (isOver || deadline.areTimesDue) yield* this.#among(leases.unsortedKeysOf(lease));
    return isOver ? "overdue" : "none";
  }
}
