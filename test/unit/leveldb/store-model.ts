import type { StoredVersion } from "../../../src/leveldb/read/key-versions.ts";
import type { MergingIterator } from "../../../src/leveldb/read/merging-iterator.ts";
import { type Bytes, compareBytes } from "../../../src/lib/bytes.ts";
import type { StoreRecord } from "../../../src/lib/store-record.ts";

interface Change {
  readonly place: number;
  readonly sequence: number;
  /** Undefined means a deletion. */
  readonly value: Bytes | undefined;
}

/** A simple model of a store: the list of all changes. A view of the model is a number of changes. */
export class StoreModel {
  readonly #keys = new Map<string, { key: Bytes; changes: Change[] }>();
  readonly #sequences: number[] = [];

  get length(): number {
    return this.#sequences.length;
  }

  add(key: Bytes, sequence: number, value: Bytes | undefined): void {
    const name = textOf(key);
    const known = this.#keys.get(name) ?? { key: key.slice(), changes: [] };
    this.#keys.set(name, known);
    known.changes.push({ place: this.length, sequence, value: value?.slice() });
    this.#sequences.push(sequence);
  }

  /** Removes all changes after the first `length`. */
  truncate(length: number): void {
    this.#sequences.length = length;
    for (const known of this.#keys.values())
      known.changes = known.changes.filter((change) => change.place < length);
  }

  /** The sequence number of the last of the first `length` changes. */
  sequence(length = this.length): number {
    return this.#sequences[length - 1] ?? 0;
  }

  /** Number of changes up to a sequence number. */
  lengthAt(sequence: number): number {
    let length = this.length;
    while (length > 0 && this.#sequences[length - 1]! > sequence) length--;
    return length;
  }

  record(view: number, key: Bytes): StoreRecord | undefined {
    return recordOf(this.#keys.get(textOf(key))?.changes ?? [], view);
  }

  /** The versions of a key, newest first, down to the one that a read at `floor` sees. */
  versions(view: number, key: Bytes, floor: number): StoredVersion[] {
    const changes = (this.#keys.get(textOf(key))?.changes ?? []).filter(({ place }) => place < view);
    const last = changes.filter(({ sequence }, at) => changes[at + 1]?.sequence !== sequence);
    const kept = last.filter((_, at) => at === last.length - 1 || last[at + 1]!.sequence > floor);
    while (kept[0] !== undefined && kept[0].value === undefined) kept.shift();
    return kept.toReversed().map(({ place, sequence, value }) => {
      const { created, count } = recordOf(changes, place + 1) ?? { created: 0, count: 0 };
      return { sequence, isDeleted: value === undefined, value: value ?? new Uint8Array(0), created, count };
    });
  }

  /** All keys that exist, in order, with their metadata. */
  state(view = this.length): [Bytes, StoreRecord][] {
    const live: [Bytes, StoreRecord][] = [];
    for (const { key, changes } of this.#keys.values()) {
      const record = recordOf(changes, view);
      if (record !== undefined) live.push([key, record]);
    }
    return live.sort((a, b) => compareBytes(a[0], b[0]));
  }
}

function recordOf(changes: readonly Change[], view: number): StoreRecord | undefined {
  let record: StoreRecord | undefined;
  for (const { place, sequence, value } of changes) {
    if (place >= view) break;
    if (value === undefined) {
      record = undefined;
      continue;
    }
    const count = (record?.count ?? 0) + (record?.modified === sequence ? 0 : 1);
    record = { value, created: record?.created ?? sequence, modified: sequence, count };
  }
  return record;
}

/** The pairs of a view in one line: fast to compare, and readable in a message. */
export function describeState(model: StoreModel, view?: number): string {
  return describePairs(model.state(view).map(([key, { value }]) => [key, value]));
}

/** The pairs of an iterator in the same format. Closes the iterator. */
export function describeIterator(iterator: MergingIterator): string {
  const pairs: [Bytes, Bytes][] = [];
  for (iterator.seekToFirst(); iterator.valid(); iterator.next())
    pairs.push([iterator.key(), iterator.value()]);
  iterator.close();
  return describePairs(pairs);
}

function describePairs(pairs: readonly [Bytes, Bytes][]): string {
  return pairs.map(([key, value]) => `${describeBytes(key)}=${describeBytes(value)}`).join(" ");
}

function describeBytes(bytes: Bytes): string {
  if (bytes.length <= 40) return textOf(bytes);
  return `${textOf(bytes.slice(0, 40))}...(${bytes.length} bytes, ${Bun.hash(bytes)})`;
}

/** One character for each byte. For a few bytes this is much faster than a Buffer. */
function textOf(bytes: Bytes): string {
  return Reflect.apply(String.fromCharCode, undefined, bytes);
}
