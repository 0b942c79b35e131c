import { type KeyRange, rangeOfPrefix } from "../../kv/key-range.ts";
import { type Bytes, compareBytes, successorOf } from "../../lib/bytes.ts";
import { rangeOf } from "../arguments/given-range.ts";
import type { KeyClient } from "../key-client.ts";
import type { ScanOptions } from "./range-reads.ts";
import type { ScannedRecord } from "./scanned-record.ts";

/** A key, or with `folder` the first key that was found in that folder. */
export interface FolderRow {
  readonly record: ScannedRecord;
  readonly folder: Bytes | undefined;
  /** The range of this row and all later ones. */
  readonly rest: KeyRange;
}

/** One key is enough to find a folder. So a scan begins small, and grows only while it skips nothing. */
const [scanKeysMin, scanKeysMax] = [32, 4096];

/** Lists the keys and folders of a range at one revision, and jumps over the keys in the folders. `limit` counts rows. */
export class FolderScan implements AsyncIterable<FolderRow> {
  /** Undefined until the first page has arrived. */
  revision: number | undefined;
  readonly #client: Pick<KeyClient, "scan">;
  readonly #options: ScanOptions;
  readonly #folderOf: ((key: Bytes) => Bytes | undefined) | undefined;

  /** Without `folderOf`, each key is a row. */
  constructor(
    client: Pick<KeyClient, "scan">,
    options: ScanOptions,
    folderOf?: (key: Bytes) => Bytes | undefined,
  ) {
    this.#client = client;
    this.#options = options;
    this.#folderOf = folderOf;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<FolderRow, undefined> {
    const options = this.#options;
    let { start, end } = rangeOf(options);
    let rowsLeft = options.limit ?? Number.MAX_SAFE_INTEGER;
    for (let limit = this.#folderOf === undefined ? rowsLeft : scanKeysMin; ; ) {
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
        const folder = this.#folderOf?.(key);
        yield { record, folder, rest: { start: options.reverse ? start : key, end } };
        if (--rowsLeft === 0) return;
        const next = folder === undefined ? successorOf(key) : rangeOfPrefix(folder).end;
        if (options.reverse) end = folder ?? key;
        else if (next === undefined) return;
        else start = next;
      }
      this.revision = scan.revision;
      if (found < limit || (end !== undefined && compareBytes(start, end) >= 0)) return;
      limit = skipped > 0 ? scanKeysMin : Math.min(scanKeysMax, 2 * limit);
    }
  }
}
