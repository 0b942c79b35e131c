import type { Bytes } from "../../lib/bytes.ts";
import type { Cursor, KeyPlace } from "../read/cursor.ts";
import type { ShownRow } from "../read/shown-row.ts";
import type { MutableLife } from "../record.ts";
import type { RunCursor } from "./run-cursor.ts";

/**
 * Reads the past of a run with split files. One cursor goes through the keys. The other one looks among the older versions,
 * and only for a key that has changed since.
 */
export class HistoryCursor implements Cursor {
  readonly keyPlace: KeyPlace;
  readonly #keys: RunCursor;
  readonly #older: RunCursor;
  #shown: RunCursor;

  constructor(keys: RunCursor, older: RunCursor) {
    this.keyPlace = keys.keyPlace;
    this.#keys = keys;
    this.#older = older;
    this.#shown = keys;
  }

  get isValid(): boolean {
    return this.#shown.isValid;
  }

  get isBlind(): boolean {
    return this.#shown.isBlind;
  }

  get hasNewer(): boolean {
    return this.#keys.hasNewer;
  }

  get key(): Bytes {
    return this.#shown.key;
  }

  get sequence(): number {
    return this.#shown.sequence;
  }

  isTombstone(): boolean {
    return this.#shown.isTombstone();
  }

  value(): Bytes {
    return this.#shown.value();
  }

  compareKey(key: Bytes): number {
    return this.#shown.compareKey(key);
  }

  readRow(row: ShownRow): void {
    this.#shown.readRow(row);
  }

  readLife(life: MutableLife): void {
    this.#shown.readLife(life);
  }

  noteHidden(): void {
    this.#keys.noteHidden();
  }

  nextVersion(): boolean {
    const { key } = this;
    return this.#shown.nextVersion() || (this.#shown === this.#keys && this.#showOlder(key));
  }

  next(): void {
    this.#keys.next(this.#older);
    this.#settle();
  }

  prev(): void {
    this.#keys.prev();
    this.#settle();
  }

  seekToFirst(): void {
    this.#keys.seekToFirst();
    this.#settle();
  }

  seekToLast(): void {
    this.#keys.seekToLast();
    this.#settle();
  }

  seek(target: Bytes, end?: Bytes): void {
    this.#keys.seek(target, end);
    this.#settle();
  }

  seekAfter(target: Bytes): void {
    this.#keys.seekAfter(target);
    this.#settle();
  }

  seekBefore(target: Bytes): void {
    this.#keys.seekBefore(target);
    this.#settle();
  }

  #settle(): void {
    this.#shown = this.#keys;
    if (this.#keys.isValid && this.#keys.isBlind) this.#showOlder(this.#keys.key);
  }

  #showOlder(key: Bytes): boolean {
    const isFound = this.#older.find(key);
    if (isFound) this.#shown = this.#older;
    return isFound;
  }
}
