import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import { type RangeRead, rangeReadBytes } from "../../wire/range-read.ts";
import type { ClientCore } from "../client-core.ts";
import { hasCode } from "../kv-error.ts";
import { inRequests, rangeRead } from "../reads/range-reads.ts";
import { type RowPage, readRecords, type ScannedRecord } from "../reads/scanned-record.ts";

type Page = RowPage<ScannedRecord>;

/** The stored records of some keys, by `keyAsMapKey`. */
type Found = ReadonlyMap<string, ScannedRecord>;

/** The least time that a read gets once the deadline has passed. */
const lateReadMs = 500;

/** Sends the reads of one attempt. The first one is linearizable, and all others read at its revision. */
export class RevisionReader {
  /** 0 until the first read is answered. */
  revision = 0;
  readonly #core: ClientCore;
  readonly #deadlineMs: number;
  readonly #onLate: (error: unknown) => void;
  #first: Promise<unknown> | undefined;
  #batch: { readonly keys: Bytes[]; readonly found: Promise<Found> } | undefined;
  #isLate = false;

  /** `onLate` gets the error of a read that was not answered by the deadline. */
  constructor(core: ClientCore, deadlineMs: number, onLate: (error: unknown) => void) {
    this.#onLate = onLate;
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

  /** A read outlasts the deadline for a moment, so that it fails only if the servers do not answer. */
  async page(name: string, request: Bytes): Promise<Page> {
    for (;;) {
      const [wasLate, restMs] = [this.#isLate, this.#deadlineMs - this.#core.env.clock.monotonicMs()];
      try {
        return await this.#send(name, request, Math.max(wasLate ? lateReadMs : 1, restMs));
      } catch (error) {
        if (!hasCode(error, "Deadline") || wasLate) throw error;
        this.#isLate = true;
        this.#onLate(error);
      }
    }
  }

  #send(name: string, page: Bytes, timeoutMs: number): Promise<Page> {
    return new Promise((resolve, reject) => {
      this.#core.reads.readPage<Page>({
        name,
        page,
        decode: (payload, head) => readRecords(payload, "records", head.wallMs),
        timeoutMs,
        resolve: (found) => resolve(found as Page),
        reject,
      });
    });
  }

  async #readBatch(keys: Bytes[]): Promise<Found> {
    await undefined;
    this.#batch = undefined;
    const found = new Map<string, ScannedRecord>();
    for (const some of inRequests(keys))
      for (let page = await this.firstPage("get", rangeRead("records", some, 0)); ;) {
        for (const record of page.rows) found.set(keyAsMapKey(record.key), record);
        if (page.next === undefined) break;
        page = await this.page("get", page.next);
      }
    return found;
  }
}
