import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { objectBytes } from "./watch-limits.ts";

const bytesMax = 4 * 1024 * 1024;
/** Larger values are not cached: they may keep a whole block in memory, and finding them costs less than sending them. */
const valueBytesMax = 4096;

/**
 * The record of each key that was last read from the history. It is the previous value of that key's next event, and so
 * spares a search of the store.
 */
export class LastRecords {
  readonly #records = new Map<string, KeyRecord>();
  #bytes = 0;

  /** Keeps `record` if there is room. Returns the version just before it, if that was kept. */
  exchange(key: Bytes, record: KeyRecord): KeyRecord | undefined {
    const name = keyAsMapKey(key);
    const last = this.#records.get(name);
    const bytes = this.#bytes + sizeOf(key, record) - (last === undefined ? 0 : sizeOf(key, last));
    // Do not cache a key's first version, because many keys never change again.
    if (record.count > 1 && bytes <= bytesMax && record.value.length <= valueBytesMax) {
      this.#records.set(name, record);
      this.#bytes = bytes;
    }
    return last?.created === record.created && last.count + 1 === record.count ? last : undefined;
  }

  clear(): void {
    this.#records.clear();
    this.#bytes = 0;
  }
}

function sizeOf(key: Bytes, { value }: KeyRecord): number {
  return 2 * objectBytes + key.length + value.length;
}
