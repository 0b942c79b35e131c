import { type Bytes, compareBytes, successorOf } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";
import { rangeOf } from "../arguments/given-range.ts";
import type { KeyClient } from "../key-client.ts";
import type { ScanOptions } from "./range-reads.ts";
import type { ScannedRecord } from "./scanned-record.ts";

/** A key, or with `prefix` the first key that was found with that prefix. */
export interface PrefixRow {
  readonly record: ScannedRecord;
  readonly prefix: Bytes | undefined;
  /** The range of this row and all later ones. */
  readonly rest: KeyRange;
}

/** One key is enough to find a prefix. So a scan begins small, and grows only while it skips nothing. */
const [scanKeysMin, scanKeysMax] = [32, 4096];

/** Lists the keys and prefixes of a range at one revision, and skips the keys below each prefix. `limit` counts rows. */
export class PrefixScan implements AsyncIterable<PrefixRow> {
  /** Undefined until the first page has arrived. */
  revision: number | undefined;
  readonly #client: Pick<KeyClient, "scan">;
  readonly #options: Omit<ScanOptions, "after">;
  readonly #prefixOf: (key: Bytes) => Bytes | undefined;

  constructor(
    client: Pick<KeyClient, "scan">,
    options: Omit<ScanOptions, "after">,
    prefixOf: (key: Bytes) => Bytes | undefined,
  ) {
    this.#client = client;
    this.#options = options;
    this.#prefixOf = prefixOf;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<PrefixRow, undefined> {
    const options = this.#options;
    let { start, end } = rangeOf(options);
    let rowsLeft = options.limit ?? Number.MAX_SAFE_INTEGER;
    for (let limit = scanKeysMin; ;) {
      const { revision } = this;
      const scan = this.#client.scan({
        ...options,
        start,
        ...(end && { end }),
        ...(revision && { revision }),
        limit,
      });
      let [found, skipped] = [0, 0];
      for await (const record of scan) {
        const { key } = record;
        this.revision = scan.revision;
        found++;
        if (options.reverse ? end && compareBytes(key, end) >= 0 : compareBytes(key, start) < 0) {
          skipped++;
          continue;
        }
        const prefix = this.#prefixOf(key);
        yield { record, prefix, rest: { start: options.reverse ? start : key, end } };
        if (--rowsLeft === 0) return;
        const next = prefix === undefined ? successorOf(key) : rangeOfPrefix(prefix).end;
        if (options.reverse) end = prefix ?? key;
        else if (next === undefined) return;
        else start = next;
      }
      this.revision = scan.revision;
      if (found < limit || (end !== undefined && compareBytes(start, end) >= 0)) return;
      limit = skipped > 0 ? scanKeysMin : Math.min(scanKeysMax, 2 * limit);
    }
  }
}
