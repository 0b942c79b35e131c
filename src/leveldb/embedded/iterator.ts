import { KvraftError } from "../../lib/error.ts";
import type { MergingIterator } from "../read/merging-iterator.ts";
import type { ShownRow } from "../read/shown-row.ts";
import { withEmbeddedAdvice } from "./advice.ts";
import { bufferOf, type Data, keyBytesOf, textOf } from "./data.ts";

/**
 * A LevelDB-style iterator over the database as it was when the iterator was created. Call a seek method first. Close it
 * after use, because it keeps memory and files in use.
 *
 * A seek or step that hits unreadable data throws CORRUPTION or IO_ERROR, so a loop cannot mistake the corruption for the
 * end of the keys. `next`, `prev` and the methods that read throw INVALID_ARGUMENT unless `valid()` is true.
 */
export class LevelDBIterator {
  readonly #inner: MergingIterator;
  readonly #store: { readonly sequence: number };
  /** A cache of the current row. A move of the iterator invalidates it, and so does any write to the store. */
  #knownRow: ShownRow | undefined;
  #rowSequence = 0;

  constructor(inner: MergingIterator, store: { readonly sequence: number }) {
    this.#store = store;
    this.#inner = inner;
  }

  /** Whether the iterator is positioned at a key. */
  valid(): boolean {
    return this.#inner.valid();
  }

  /** Returns the error that a seek, `next` or `prev` has thrown while reading the store, if any. */
  status(): KvraftError | undefined {
    return withEmbeddedAdvice(this.#inner.status());
  }

  seekToFirst(): void {
    this.#move(toFirst);
  }

  seekToLast(): void {
    this.#move(toLast);
  }

  /** Moves to the first key at or after `target`. */
  seek(target: Data): void {
    this.#move((inner) => inner.seek(keyBytesOf(target)));
  }

  next(): void {
    this.#checkValid();
    this.#move(forward);
  }

  prev(): void {
    this.#checkValid();
    this.#move(backward);
  }

  /** Returns a copy of the key. */
  key(): Buffer {
    const row = this.#row();
    return bufferOf(row.bytes, row.keyStart, row.keyEnd);
  }

  /** Returns a copy of the value. */
  value(): Buffer {
    const row = this.#row();
    return bufferOf(row.bytes, row.valueStart, row.valueEnd);
  }

  keyText(): string {
    const row = this.#row();
    return textOf(row.bytes, row.keyStart, row.keyEnd);
  }

  valueText(): string {
    const row = this.#row();
    return textOf(row.bytes, row.valueStart, row.valueEnd);
  }

  /** Compares the current key with `other`: negative if the current key sorts first, 0 if equal, otherwise positive. */
  compareKey(other: Data): number {
    return this.#row().compareKey(keyBytesOf(other));
  }

  /** Releases the memory and files that the iterator holds. Calling it again does nothing. */
  close(): void {
    this.#inner.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #move(move: (inner: MergingIterator) => void): void {
    this.#knownRow = undefined;
    try {
      move(this.#inner);
    } catch (error) {
      throw withEmbeddedAdvice(error);
    }
  }

  #row(): ShownRow {
    this.#checkValid();
    if (this.#knownRow === undefined || this.#rowSequence !== this.#store.sequence) {
      this.#knownRow = this.#inner.row();
      this.#rowSequence = this.#store.sequence;
    }
    return this.#knownRow;
  }

  #checkValid(): void {
    if (this.#inner.valid()) return;
    throw new KvraftError(
      "INVALID_ARGUMENT",
      "Cannot use the iterator: it stands on no key, or was closed; seek first, and check valid()",
    );
  }
}

const toFirst = (inner: MergingIterator) => inner.seekToFirst();
const toLast = (inner: MergingIterator) => inner.seekToLast();
const forward = (inner: MergingIterator) => inner.next();
const backward = (inner: MergingIterator) => inner.prev();
