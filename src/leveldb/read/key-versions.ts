import { type Bytes, copyBytes, emptyBytes, equalBytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { type Lifetime, withLifetime } from "../../lib/store-record.ts";
import { foldLife, type Generation } from "../record.ts";
import type { Cursor } from "./cursor.ts";
import { ShownRow } from "./shown-row.ts";
import type { View } from "./view.ts";

/** One version of a key. For a deletion, `value` is empty, and `created` and `count` are 0. */
export interface StoredVersion extends Lifetime {
  readonly sequence: number;
  readonly isDeleted: boolean;
  readonly value: Bytes;
  /** The sequence number of the put that created the key: the first put, or the first one after a deletion. */
  readonly created: number;
  /** Number of versions since the key was created, including this one. */
  readonly count: number;
}

export interface VersionBounds {
  /** Versions with a higher sequence number are left out. */
  readonly sequence: number;
  /** The oldest version to visit is the one that a read at this sequence number would see. */
  readonly floor: number;
}

/** The newest version of the key in one layer (a memtable or a run). */
interface NewestInLayer extends Generation {
  readonly sequence: number;
  readonly isTombstone: boolean;
}

/**
 * Iterates over the versions of one key, newest first. Ends with the version that was current at the oldest readable
 * sequence number.
 *
 * It skips a deletion if the store has no older put of the key. A merge may drop such a deletion at any time, and the result
 * must be the same before and after the merge.
 *
 * The iterator holds memtables and files until it is exhausted, a loop over it exits, or `close` is called.
 */
export class KeyVersions implements IterableIterator<StoredVersion, undefined> {
  readonly #view: View;
  readonly #key: Bytes;
  readonly #bounds: VersionBounds;
  readonly #closed: (versions: KeyVersions) => void;
  /**
   * One cursor for each memtable or run that has unread versions of the key. The newest comes first. Undefined until the
   * first call of `next`.
   */
  #cursors: Cursor[] | undefined;
  /**
   * `#below[n]` summarizes the memtables and runs that are older than the one that `#cursors[n]` reads: when the key was
   * created, and how many versions it has had. The iterator needs this to number the versions. Example: a memtable counts 2
   * puts of the key, and the older runs count 3. So the newest put is version 5.
   */
  readonly #below: (NewestInLayer | undefined)[] = [];
  /** Deletions that were read but not returned yet. The iterator returns them only if it also finds an older put. */
  readonly #waiting: StoredVersion[] = [];
  readonly #ready: StoredVersion[] = [];
  #previous = Infinity;
  #state: "open" | "ended" | "closed" = "open";

  /** Takes ownership of `view`. When the iterator is exhausted or closed, it releases `view` and calls `closed`. */
  constructor(view: View, key: Bytes, bounds: VersionBounds, closed: (versions: KeyVersions) => void) {
    this.#view = view;
    this.#key = copyBytes(key);
    this.#bounds = bounds;
    this.#closed = closed;
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<StoredVersion, undefined> {
    if (this.#state === "ended") return { done: true, value: undefined };
    if (this.#state === "closed")
      throw new KvraftError(
        "CLOSED",
        "Cannot read more versions: they or their database were closed; ask again",
      );
    try {
      this.#cursors ??= this.#open();
      const version = this.#nextShown(this.#cursors);
      return version === undefined ? this.return() : { done: false, value: version };
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Closes the iterator. A `for...of` loop calls this when it exits early. */
  return(): IteratorResult<StoredVersion, undefined> {
    this.close();
    this.#state = "ended";
    return { done: true, value: undefined };
  }

  /** Releases the memory and the files in use. Calling it again does nothing. */
  close(): void {
    if (this.#state !== "open") return;
    this.#state = "closed";
    this.#view.release();
    this.#closed(this);
  }

  #open(): Cursor[] {
    const cursors = this.#view.cursorsOf(this.#key, this.#bounds.sequence).filter((cursor) => {
      cursor.seek(this.#key);
      return cursor.isValid && !cursor.isBlind && equalBytes(cursor.key, this.#key);
    });
    let older: NewestInLayer | undefined;
    for (let at = cursors.length - 1; at >= 0; at--) {
      this.#below[at] = older;
      const cursor = cursors[at]!;
      const life = foldLife(lifeOf(cursor), older);
      older = { ...life, sequence: cursor.sequence, isTombstone: cursor.isTombstone() };
    }
    return cursors;
  }

  #nextShown(cursors: Cursor[]): StoredVersion | undefined {
    while (this.#ready.length === 0) {
      const version = this.#nextKept(cursors);
      if (version === undefined) return undefined;
      this.#waiting.push(version);
      if (!version.isDeleted) this.#ready.push(...this.#waiting.splice(0));
    }
    return this.#ready.shift();
  }

  /** Returns the next older version of the key, or undefined at the end of its readable history. */
  #nextKept(cursors: Cursor[]): StoredVersion | undefined {
    while (cursors.length > 0 && this.#previous > this.#bounds.floor) {
      const cursor = cursors[0]!;
      const { sequence } = cursor;
      // Skip this version if the previously visited, newer version has the same sequence number. This happens when a key was
      // written twice with one sequence number, and a flush came between the two writes.
      const version = sequence < this.#previous ? this.#versionAt(cursor) : undefined;
      this.#previous = sequence;
      if (!cursor.nextVersion()) {
        cursors.shift();
        this.#below.shift();
      }
      if (version !== undefined) return version;
    }
    return undefined;
  }

  #versionAt(cursor: Cursor): StoredVersion {
    const { sequence } = cursor;
    if (cursor.isTombstone()) return { sequence, isDeleted: true, value: emptyBytes, created: 0, count: 0 };
    const row = new ShownRow();
    cursor.readRow(row);
    const { created, count } = foldLife(row, this.#below[0]);
    return withLifetime({ sequence, isDeleted: false, value: cursor.value(), created, count }, row);
  }
}

function lifeOf(cursor: Cursor): Generation {
  const life = { created: 0, count: 0, isComplete: false };
  cursor.readLife(life);
  return life;
}
