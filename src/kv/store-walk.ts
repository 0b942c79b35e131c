import type { Bytes } from "../lib/bytes.ts";
import { emptyBytes, successorOf } from "../lib/bytes.ts";
import type { ReadState } from "./state.ts";
import type { AtSequence, StoredRow, StoreIterator, StoreIteratorOptions } from "./state-store.ts";

/** Returns true if it has dealt with a key by its row alone, and otherwise has no effect. That key is never copied. */
export type RowFilter = (row: StoredRow) => boolean;

/** One step passes at most this many filtered rows. */
const filteredMax = 8;

/**
 * Takes a command through the store's keys and tombstones one by one, because it counts its steps.
 * A step may have to wait for the disk. Reads of ranges use `RangeScan`.
 */
export class StoreWalk {
  /** The store iterator. Read it only after `arrive` has returned true. */
  readonly iterator: StoreIterator;
  readonly #waits: ReadState["waits"];
  /** What `arrive` has to do: nothing, step beyond `#key`, seek it, or seek beyond it because the step was cut short. */
  #move: "none" | "next" | "seek" | "seek-next" = "seek";
  #key: Bytes;
  #filter: RowFilter | undefined;

  constructor(
    { store, waits }: Pick<ReadState, "store" | "waits">,
    start: Bytes,
    options?: AtSequence & StoreIteratorOptions,
  ) {
    this.iterator = store.newIterator({ showsDeletions: true, ...options });
    this.#waits = waits;
    this.#key = start;
  }

  /** The next `arrive` moves to the next key, and may pass some that `filter` takes. */
  leave(filter?: RowFilter): void {
    this.#filter = filter;
    this.#key = this.iterator.key();
    this.#move = "next";
  }

  /** The next `arrive` moves to the first key at or after `key`. */
  jumpTo(key: Bytes): void {
    this.#key = key;
    this.#move = "seek";
  }

  /** Returns false if the command must pause and call this again. */
  arrive(): boolean {
    return this.#move === "none" || this.#waits.attempt(StoreWalk.#arrive, this);
  }

  close(): void {
    this.iterator.close();
  }

  #passFiltered(filter: RowFilter): void {
    const { iterator } = this;
    let [bytes, keyStart, keyEnd] = [emptyBytes, 0, 0];
    try {
      for (let count = 0; count < filteredMax && iterator.valid(); count++) {
        const row = iterator.row();
        if (!filter(row)) return;
        ({ bytes, keyStart, keyEnd } = row);
        iterator.next();
      }
    } catch (error) {
      if (bytes !== emptyBytes) this.#key = bytes.subarray(keyStart, keyEnd);
      throw error;
    }
  }

  static #arrive(walk: StoreWalk): void {
    if (walk.#move === "next") {
      walk.#move = "seek-next";
      walk.iterator.next();
      if (walk.#filter !== undefined) walk.#passFiltered(walk.#filter);
    } else walk.iterator.seek(walk.#move === "seek" ? walk.#key : successorOf(walk.#key));
    walk.#move = "none";
  }
}
