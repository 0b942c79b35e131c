import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { type RangeRead, rangeReadBytes } from "../../wire/range-read.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { checkLimit, checkRevision } from "../arguments/given-numbers.ts";
import { type GivenRange, keyOf, rangeOf, rangeToScan } from "../arguments/given-range.ts";
import { abortable, type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { keyBytesPerRequestMax, keysPerRequestMax, pageBytes } from "../client-limits.ts";
import { traced } from "../diagnostics.ts";
import { Scan } from "./scan.ts";
import {
  type KeyVersion,
  type RowPage,
  readRecords,
  readVersions,
  readVersionsWithOrigins,
  type ScannedRecord,
} from "./scanned-record.ts";
import type { StaleOptions } from "./stale-read.ts";

export interface ReadOptions extends CallOptions {
  /**
   * Reads the database as it was at this revision. The call rejects with `ErrCompacted` if the servers no longer keep
   * that revision. Default: the current revision.
   */
  readonly revision?: number;
}

export interface RangeOptions extends ReadOptions, GivenRange {}

export interface CountOptions extends RangeOptions {
  /** Reads the state of any server, also without a majority. The newest writes may be missing. Default: false. */
  readonly stale?: boolean;
  /** With `stale`, accepts only a server whose data is at most this many ms out of date. Default: any age. */
  readonly maxAgeMs?: number;
}

export interface ScanOptions extends CountOptions {
  /** Continues after this key, in the direction of the scan. Pass the last key of the previous page. */
  readonly after?: GivenBytes | undefined;
  /** Scans in descending order of the keys. */
  readonly reverse?: boolean;
  /** The scan returns at most this many records. Default: no limit. */
  readonly limit?: number;
  /** If true, the scan returns only the keys, without their values. */
  readonly keysOnly?: boolean;
}

export interface VersionsOptions extends ReadOptions {
  /** The call returns at most this many versions. Default: no limit. */
  readonly limit?: number;
  /** If true, each version has `timeMs` and `user`, unless it is older than the last compaction. */
  readonly authors?: boolean;
}

/** Says how to decode each page of a read whose result arrives in several pages, such as a scan. */
export interface PagedRead<Row> {
  /** The name of the call in error messages, for example "count". */
  readonly name: string;
  readonly decode: (payload: ByteReader, head: AnswerHead) => RowPage<Row>;
}

const recordsRead: PagedRead<ScannedRecord> = {
  name: "read",
  decode: (payload, head) => readRecords(payload, "records", head.wallMs),
};

/**
 * Runs reads whose results arrive in pages: `scan`, `count`, `versions` and `getMany`. With each page, the server returns
 * the request that fetches the next page. That request names the revision to read, so all pages show the same state of the
 * database.
 */
export class RangeReads {
  readonly #core: ClientCore;

  constructor(core: ClientCore) {
    this.#core = core;
  }

  /** Returns the function that fetches the pages of one read. */
  #pager<Row>(
    read: PagedRead<Row>,
    options: CallOptions,
    stale?: StaleOptions,
  ): (page: Bytes, signal: AbortSignal | undefined) => Promise<RowPage<Row>> {
    const timeoutMs = timeoutOf(options, this.#core.timeoutMs);
    if (stale === undefined)
      return (page, signal) => this.#page(read, page, { timeoutMs, ...(signal && { signal }) });
    let limit = stale;
    return async (page, signal) => {
      const asked = { ...limit, timeoutMs, ...(signal && { signal }) };
      const { value, ageMs } = await this.#core.staleReads.page(read.name, page, read.decode, asked);
      // Only the first page needs `maxAgeMs`: it fixes the revision, and so the age, of all later pages.
      limit = {};
      return { ...value!, ageMs };
    };
  }

  /** Fetches one page of results. `page` is the encoded request. The timeout in `options` applies to this page alone. */
  #page<Row>({ name, decode }: PagedRead<Row>, page: Bytes, options: CallOptions): Promise<RowPage<Row>> {
    return abortable(options.signal, name, (resolve, reject) => {
      // The cast is safe: a page is never undefined. `ReadWindow` passes undefined only when a `get` finds no key.
      const found = resolve as (page: RowPage<Row> | undefined | Promise<never>) => void;
      const timeoutMs = timeoutOf(options, this.#core.timeoutMs);
      const read = this.#core.reads.readPage({
        name,
        page,
        decode,
        timeoutMs,
        resolve: found,
        reject,
      });
      return () => this.#core.reads.abort(read);
    });
  }

  /** Returns all pages of a read, one after the other. */
  pages(
    name: string,
    asked: RangeRead,
    options: CallOptions,
    stale?: StaleOptions,
  ): AsyncGenerator<RowPage<ScannedRecord>, undefined> {
    const decode = (payload: ByteReader, head: AnswerHead) => readRecords(payload, asked.reads, head.wallMs);
    return this.pagesOf({ name, decode }, asked, options, stale);
  }

  /** Requests the pages of a read one by one, and yields them. `read.decode` builds the rows, such as records or leases. */
  async *pagesOf<Row>(
    read: PagedRead<Row>,
    asked: RangeRead,
    options: CallOptions,
    stale?: StaleOptions,
  ): AsyncGenerator<RowPage<Row>, undefined> {
    const ask = this.#pager(read, options, stale);
    for (let request: Bytes | undefined = rangeReadBytes(asked); request !== undefined;) {
      const page: RowPage<Row> = await ask(request, options.signal);
      yield page;
      request = page.next;
    }
  }

  scan(options: ScanOptions): Scan<ScannedRecord> {
    const reads = options.keysOnly === true ? "keys" : "records";
    const asked = {
      ...rangeRead(reads, rangeToScan(options), checkRevision(options.revision)),
      isReverse: options.reverse === true,
      limit: checkLimit(options.limit),
    };
    return this.#scan(
      { name: "read", decode: (payload, head) => readRecords(payload, reads, head.wallMs) },
      asked,
      options,
      staleOptionsIn(options),
    );
  }

  versions(key: GivenBytes, options: VersionsOptions): Scan<KeyVersion> {
    const asked = rangeRead("versions", [keyOf(key)], checkRevision(options.revision));
    const limit = checkLimit(options.limit);
    const hasAuthors = options.authors === true;
    return this.#scan(
      { name: "read the versions", decode: hasAuthors ? readVersionsWithOrigins : readVersions },
      { ...asked, limit, ...(hasAuthors && { withOrigins: true }) },
      options,
    );
  }

  #scan<Row>(read: PagedRead<Row>, asked: RangeRead, options: CallOptions, stale?: StaleOptions): Scan<Row> {
    const [ask, name] = [this.#pager(read, options, stale), asked.reads === "versions" ? "versions" : "scan"];
    return new Scan(asked, options.signal, (page, signal) =>
      traced(name, undefined, () => ask(page, signal)),
    );
  }

  async count(options: CountOptions): Promise<number> {
    const asked = rangeRead("count", rangeOf(options), checkRevision(options.revision));
    let count = 0;
    for await (const page of this.pages("count", asked, options, staleOptionsIn(options)))
      count += page.count;
    return count;
  }

  /** Reads one key as a list of keys, because that answer has the revision of the database, even if the key is missing. */
  async pageOfKey(key: Bytes, revision: number): Promise<RowPage<ScannedRecord>> {
    const asked: RangeRead = {
      reads: "records",
      keys: [key],
      revision,
      isReverse: false,
      limit: 1,
      bytesMax: pageBytes,
    };
    let page = await this.#page(recordsRead, rangeReadBytes(asked), {});
    while (page.rows.length === 0 && page.next !== undefined)
      page = await this.#page(recordsRead, page.next, {});
    return page;
  }

  async getMany(given: Iterable<GivenBytes>, options: ReadOptions): Promise<(ScannedRecord | undefined)[]> {
    if (typeof given === "string" || ArrayBuffer.isView(given))
      throw new TypeError("Cannot get several keys: found a single key, wanted a list");
    const keys = Array.from(given, keyOf);
    const found = new Map<string, ScannedRecord>();
    let revision = checkRevision(options.revision);
    for (const some of inRequests(keys))
      for await (const page of this.pages("get", rangeRead("records", some, revision), options)) {
        // Read all remaining keys at the same revision as the first page, so that the results are consistent.
        revision = page.revision;
        for (const record of page.rows) found.set(keyAsMapKey(record.key), record);
      }
    return keys.map((key) => found.get(keyAsMapKey(key)));
  }
}

/** Returns undefined for a linearizable read. Throws TypeError. */
function staleOptionsIn({ stale = false, maxAgeMs, revision }: CountOptions): StaleOptions | undefined {
  if (typeof stale !== "boolean")
    throw new TypeError("Cannot read: wanted a boolean as stale; an age goes into maxAgeMs");
  // A linearizable read is new enough for any limit.
  if (!stale || maxAgeMs === undefined) return stale ? {} : undefined;
  if (revision) throw new TypeError("Cannot read: a revision has any age; leave out maxAgeMs");
  if (typeof maxAgeMs === "number" && maxAgeMs >= 0) return { maxAgeMs };
  throw new TypeError(`Cannot read: maxAgeMs is ${maxAgeMs}, must be a number from 0 on`);
}

/** Builds a request that reads all of `keys`, forward and without a row limit. */
export function rangeRead(reads: RangeRead["reads"], keys: RangeRead["keys"], revision: number): RangeRead {
  return { reads, keys, revision, isReverse: false, limit: 0, bytesMax: pageBytes };
}

/** Divides a list of keys into lists that fit into one request each. */
export function* inRequests(keys: readonly Bytes[]): Generator<readonly Bytes[], undefined> {
  let [from, bytes] = [0, 0];
  for (const [at, key] of keys.entries()) {
    if (at > from && (at - from === keysPerRequestMax || bytes + key.length > keyBytesPerRequestMax)) {
      yield keys.slice(from, at);
      [from, bytes] = [at, 0];
    }
    bytes += key.length;
  }
  if (from < keys.length) yield keys.slice(from);
}
