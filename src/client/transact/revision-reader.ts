import { type RangeRead, rangeReadBytes } from "../../kv/range-read.ts";
import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { ClientCore } from "../client-core.ts";
import { inRequests, rangeRead } from "../reads/range-reads.ts";
import { type RowPage, readRecords, type ScannedRecord } from "../reads/scanned-record.ts";

type Page = RowPage<ScannedRecord>;

/** The stored records of some keys, by `keyAsMapKey`. */
type Found = ReadonlyMap<string, ScannedRecord>;

/** Sends the reads of one attempt. The first one is linearizable, and all others read at its revision. */
export class RevisionReader {
  /** 0 until the first read is answered. */
  revision = 0;
  readonly #core: ClientCore;
  readonly #deadlineMs: number;
  readonly #aborts = new Set<() => void>();
  #first: Promise<unknown> | undefined;
  #batch: { readonly keys: Bytes[]; readonly found: Promise<Found> } | undefined;
  #isClosed = false;

  constructor(core: ClientCore, deadlineMs: number) {
    this.#core = core;
    this.#deadlineMs = deadlineMs;
  }

  /** Reads that begin together share one request, so the result may have further keys. */
  keys(keys: readonly Bytes[]): Promise<Found> {
    if (this.#batch === undefined) {
      const all: Bytes[] = [];
      this.#batch = { keys: all, found: this.#readBatch(all) };
    }
    for (const key of keys) this.#batch.keys.push(key);
    return this.#batch.found;
  }

  /** Returns the first page of a read. */
  async firstPage(name: string, asked: RangeRead): Promise<Page> {
    while (this.revision === 0 && this.#first !== undefined) await this.#first;
    const page = this.page(name, rangeReadBytes({ ...asked, revision: this.revision }));
    if (this.revision === 0)
      this.#first = page.then(
        ({ revision }) => (this.revision = revision),
        // The next read takes the place of one that has failed.
        () => (this.#first = undefined),
      );
    return page;
  }

  page(name: string, request: Bytes): Promise<Page> {
    const { reads, env } = this.#core;
    return new Promise((resolve, reject) => {
      const abort = (): void => reads.abort(read);
      this.#aborts.add(abort);
      const read = reads.readPage<Page>({
        name,
        page: request,
        decode: (payload, head) => readRecords(payload, "records", head.wallMs),
        timeoutMs: Math.max(1, this.#deadlineMs - env.clock.monotonicMs()),
        resolve: (page) => {
          this.#aborts.delete(abort);
          resolve(page as Page);
        },
        reject: (error) => {
          this.#aborts.delete(abort);
          reject(error);
        },
      });
      if (this.#isClosed) abort();
    });
  }

  /** Rejects the reads that are under way, and all later ones. */
  close(): void {
    this.#isClosed = true;
    for (const abort of this.#aborts) abort();
  }

  async #readBatch(keys: Bytes[]): Promise<Found> {
    await undefined;
    this.#batch = undefined;
    const found = new Map<string, ScannedRecord>();
    for (const some of inRequests(keys))
      for (let page = await this.firstPage("get", rangeRead("records", some, 0)); ; ) {
        for (const record of page.rows) found.set(keyAsMapKey(record.key), record);
        if (page.next === undefined) break;
        page = await this.page("get", page.next);
      }
    return found;
  }
}
