import type { Bytes } from "../lib/bytes.ts";
import { successorOf } from "../lib/bytes.ts";
import type { ReadState } from "./state.ts";
import type { AtSequence, StoreIterator, StoreIteratorOptions } from "./state-store.ts";

/**
 * Takes a command through the store's keys and tombstones one by one, because it counts its steps.
 * A step may have to wait for the disk. Reads of ranges use `RangeScan`.
 */
export class StoreWalk {
  /** It may be read after `arrive` has returned true. */
  readonly iterator: StoreIterator;
  readonly #waits: ReadState["waits"];
  /** What `arrive` has to do: nothing, step beyond `#key`, seek it, or seek beyond it because the step was cut short. */
  #move: "none" | "next" | "seek" | "seek-next" = "seek";
  #key: Bytes;

  constructor(
    { store, waits }: Pick<ReadState, "store" | "waits">,
    start: Bytes,
    options?: AtSequence & StoreIteratorOptions,
  ) {
    this.iterator = store.newIterator({ showsDeletions: true, ...options });
    this.#waits = waits;
    this.#key = start;
  }

  /** The next `arrive` moves to the next key. */
  leave(): void {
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

  static #arrive(walk: StoreWalk): void {
    if (walk.#move === "next") {
      walk.#move = "seek-next";
      walk.iterator.next();
    } else walk.iterator.seek(walk.#move === "seek" ? walk.#key : successorOf(walk.#key));
    walk.#move = "none";
  }
}
