import type { StateStore, StoredRow } from "../../../src/kv/state-store.ts";
import { type Bytes, compareBytes, fromHex, toHex } from "../../../src/lib/bytes.ts";
import { type KeyRecord, type Lifetime, withLifetime } from "../../../src/wire/key-record.ts";

/** A store in a Map, which remembers its content at the last flush. It keeps only the present state. */
export class MapStore implements StateStore {
  #records: Map<string, KeyRecord>;
  #flushed: ReadonlyMap<string, KeyRecord> = new Map();

  constructor(records: ReadonlyMap<string, KeyRecord> = new Map()) {
    this.#records = new Map(records);
    this.#flushed = new Map(records);
  }

  flush(): void {
    this.#flushed = new Map(this.#records);
  }

  /** Returns the store as it is after a crash. */
  crash(): MapStore {
    return new MapStore(this.#flushed);
  }

  get(key: Bytes): Bytes | undefined {
    return this.getRecord(key)?.value;
  }

  getRecord(key: Bytes): KeyRecord | undefined {
    return this.#records.get(toHex(key));
  }

  getHead(key: Bytes) {
    return this.getWholeHead(key);
  }

  getWholeHead(key: Bytes) {
    const { value, ...life } = this.getRecord(key) ?? {};
    return value && { ...life, valueBytes: value.length };
  }

  countSome({ start, end }) {
    const keys = [...this.#records.keys()].filter((key) => key >= toHex(start) && key < toHex(end));
    return { count: keys.length, end };
  }

  withoutBlocking(read, given) {
    return read(given);
  }

  readonly gaps = [];
  addGap(): void {}
  keepHeads(): void {}
  splitFiles(): void {}

  versions(key: Bytes): ReturnType<StateStore["versions"]> {
    const record = this.getRecord(key);
    return record === undefined ? [] : [{ ...record, sequence: record.modified, isDeleted: false }];
  }

  put(key: Bytes, value: Bytes, sequence: number, lifetime: Lifetime = {}): void {
    const before = this.getRecord(key);
    this.#records.set(
      toHex(key),
      withLifetime(
        {
          value: value.slice(),
          created: before?.created ?? sequence,
          modified: sequence,
          count: (before?.count ?? 0) + 1,
        },
        lifetime,
      ),
    );
  }

  delete(key: Bytes): void {
    this.#records.delete(toHex(key));
  }

  raiseHistoryFloor(): void {}

  newIterator(): ReturnType<StateStore["newIterator"]> {
    const records = this.#records;
    const keys = [...records.keys()].map((key) => fromHex(key)!).sort(compareBytes);
    let at = keys.length;
    return {
      valid: () => at < keys.length,
      seek(target) {
        at = keys.findIndex((key) => compareBytes(key, target) >= 0);
        if (at < 0) at = keys.length;
      },
      seekBefore(target) {
        at = keys.findLastIndex((key) => compareBytes(key, target) < 0);
        if (at < 0) at = keys.length;
      },
      next: () => void at++,
      prev: () => {
        at = at === 0 ? keys.length : at - 1;
      },
      key: () => keys[at]!,
      compareKey: (key) => compareBytes(keys[at]!, key),
      isDeleted: () => false,
      hasNewer: () => false,
      takeJumpedSince: () => 0,
      record: () => records.get(toHex(keys[at]!))!,
      row: () => storedRow(keys[at]!, records.get(toHex(keys[at]!))!),
      value: () => records.get(toHex(keys[at]!))!.value,
      close() {},
    };
  }

  /** Returns the whole content as text, for comparisons. */
  dump(): string {
    return [...this.#records.entries()]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, { value }]) => `${key}=${toHex(value)}`)
      .join("\n");
  }
}

function storedRow(key: Bytes, { value, ...life }: KeyRecord): StoredRow {
  const [keyEnd, valueEnd] = [key.length, key.length + value.length];
  return {
    ...life,
    bytes: Buffer.concat([key, value]),
    keyStart: 0,
    keyEnd,
    isDeleted: false,
    valueStart: keyEnd,
    valueEnd,
    compareKey: (other) => compareBytes(key, other),
  };
}
