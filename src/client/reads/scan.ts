import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { ByteReader } from "../../lib/codec.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { decodeRangeRead, type RangeRead, rangeReadBytes } from "../../wire/range-read.ts";
import { rangeAfter } from "../arguments/given-range.ts";
import type { RowPage } from "./scanned-record.ts";

/**
 * The result of `client.scan()` or `client.versions()`. Read it with `for await`. The client requests the next
 * page while the application uses the present one, so at most two pages are in memory. Leaving the loop early cancels the
 * scan.
 *
 * All rows come from one revision, even when the leader changes meanwhile. A second loop reads the same revision again.
 */
export class Scan<Row> implements AsyncIterable<Row> {
  readonly #ask: AskForPage<Row>;
  readonly #asked: RangeRead;
  readonly #signal: AbortSignal | undefined;
  #revision: number | undefined;
  #ageMs: number | undefined;

  /** @internal */
  constructor(asked: RangeRead, signal: AbortSignal | undefined, ask: AskForPage<Row>) {
    this.#ask = ask;
    this.#asked = asked;
    this.#signal = signal;
    this.#revision = asked.revision === 0 ? undefined : asked.revision;
  }

  /** The revision that the scan reads. Without the option `revision`, it is undefined until the first page arrives. */
  get revision(): number | undefined {
    return this.#revision;
  }

  /**
   * For a scan with `stale` and without `revision`: by how many ms its revision was at most out of date when the first page
   * arrived. Undefined before that, and if the server does not know.
   */
  get ageMs(): number | undefined {
    return this.#ageMs;
  }

  /** @internal Returns a scan of the same rows, each changed by `change`. */
  static map<From, To>(scan: Scan<From>, change: (row: From) => To): Scan<To> {
    return new Scan(scan.#asked, scan.#signal, async (request, signal) => {
      const page = await scan.#ask(request, signal);
      return { ...page, rows: page.rows.map(change) };
    });
  }

  /**
   * Like `map`, but skips a row for which `change` returns undefined. The limit counts only the other rows, because a
   * program takes a short page for the last one.
   *
   * @internal
   */
  static filter<From, To>(
    scan: Scan<From>,
    wholeKeyOf: (row: From) => Bytes,
    change: (row: From) => To | undefined,
  ): Scan<To> {
    // Reading as many extra rows as were skipped passes a long run of them in few requests.
    let skipped = 0;
    return new Scan(scan.#asked, scan.#signal, async (request, signal) => {
      const asked = decodeRangeRead(new ByteReader(request));
      const limit = asked.limit && Math.min(asked.limit + skipped, Number.MAX_SAFE_INTEGER);
      const page = await scan.#ask(rangeReadBytes({ ...asked, limit }), signal);
      const rows: To[] = [];
      for (const row of page.rows) {
        const changed = change(row);
        if (changed === undefined) skipped++;
        else if (rows.push(changed) === asked.limit) return { ...page, rows, next: undefined };
      }
      if (limit === 0 || (page.next === undefined && page.rows.length < limit)) return { ...page, rows };
      const rest =
        page.next === undefined
          ? {
              ...asked,
              keys: rangeAfter(asked.keys as KeyRange, wholeKeyOf(page.rows.at(-1)!), asked.isReverse),
            }
          : decodeRangeRead(new ByteReader(page.next));
      const next = rangeReadBytes({ ...rest, revision: page.revision, limit: asked.limit - rows.length });
      return { ...page, rows, next };
    });
  }

  /** Reads all rows into memory. */
  async toArray(): Promise<Row[]> {
    const rows: Row[] = [];
    for await (const row of this) rows.push(row);
    return rows;
  }

  [Symbol.asyncIterator](): AsyncIterator<Row, undefined> {
    const first = rangeReadBytes({ ...this.#asked, revision: this.#revision ?? 0 });
    return new RowIterator(first, this.#signal, async (request, signal) => {
      const page = await this.#ask(request, signal);
      if (this.#revision === undefined) [this.#revision, this.#ageMs] = [page.revision, page.ageMs];
      return page;
    });
  }
}

/** Fetches one page of a scan. `signal` cancels the request. */
type AskForPage<Row> = (request: Bytes, signal: AbortSignal) => Promise<RowPage<Row>>;

/** The iterator of a `Scan`. It is faster than an async generator: it allocates only one promise and one result per row. */
class RowIterator<Row> implements AsyncIterator<Row, undefined> {
  readonly #ask: AskForPage<Row>;
  readonly #signal: AbortSignal | undefined;
  /** Cancels the pending request for the next page. */
  readonly #stop = new AbortController();
  readonly #abort = () => this.#aborted();
  #isAborted = false;
  #rows: readonly Row[] = [];
  #at = 0;
  /** The encoded request that fetches the next page. Undefined after the last page, or when the scan has ended. */
  #request: Bytes | undefined;
  /** The result of prefetching the next page. The promise resolves with undefined if the page must be requested again. */
  #ahead: Promise<RowPage<Row> | undefined> | undefined;
  /**
   * True while the caller waits for the next page. If a prefetch fails while this is false, the error is ignored, and the
   * page is requested again when the caller needs it.
   */
  #isAwaited = false;
  #turning: Promise<void> | undefined;

  constructor(first: Bytes, signal: AbortSignal | undefined, ask: AskForPage<Row>) {
    this.#request = first;
    this.#signal = signal;
    this.#ask = ask;
    if (signal?.aborted) this.#abort();
    else signal?.addEventListener("abort", this.#abort, { once: true });
  }

  next(): Promise<IteratorResult<Row, undefined>> {
    if (this.#at < this.#rows.length) return Promise.resolve({ done: false, value: this.#rows[this.#at++]! });
    return this.#nextPage();
  }

  /** Cancels the scan. `for await` calls this when the program leaves the loop early. */
  async return(): Promise<IteratorResult<Row, undefined>> {
    this.#end();
    return { done: true, value: undefined };
  }

  async #nextPage(): Promise<IteratorResult<Row, undefined>> {
    // Skip empty pages. A server limits how much it scans for one page, and may reach that limit before it finds a row.
    while (this.#at === this.#rows.length) {
      if (this.#request === undefined && !this.#isAborted) {
        this.#end();
        return { done: true, value: undefined };
      }
      // A program may call `next` again before the page has arrived. Then both calls wait for the same page.
      this.#turning ??= this.#turn(this.#request ?? emptyBytes);
      await this.#turning;
    }
    return { done: false, value: this.#rows[this.#at++]! };
  }

  /** Loads the next page into `#rows`, and starts to prefetch the page after it. */
  async #turn(request: Bytes): Promise<void> {
    try {
      this.#isAwaited = true;
      const ahead = await this.#ahead;
      // If the scan was aborted, ignore the prefetched page and call `#ask`, which throws the abort error.
      const page =
        ahead === undefined || this.#isAborted ? await this.#ask(request, this.#stop.signal) : ahead;
      this.#isAwaited = false;
      this.#rows = page.rows;
      this.#at = 0;
      this.#request = page.next;
      this.#ahead = page.next === undefined ? undefined : this.#askAhead(page.next);
    } catch (error) {
      this.#end();
      throw error;
    } finally {
      this.#turning = undefined;
    }
  }

  /**
   * Prefetches the next page while the program still reads the current one. If the request fails and the program already
   * waits for this page, throws the error. If it fails earlier, returns undefined, and the scan requests the page again
   * later.
   */
  async #askAhead(request: Bytes): Promise<RowPage<Row> | undefined> {
    try {
      return await this.#ask(request, this.#stop.signal);
    } catch (error) {
      if (this.#isAwaited) throw error;
      return undefined;
    }
  }

  /** Handles the abort signal: cancels the pending request, and drops the unread rows of the current page. */
  #aborted(): void {
    this.#isAborted = true;
    this.#stop.abort();
    this.#rows = [];
    this.#at = 0;
  }

  #end(): void {
    this.#isAborted = false;
    // An abort creates an error with its stack, which costs as much as a dozen rows.
    if (this.#request !== undefined) this.#stop.abort();
    this.#signal?.removeEventListener("abort", this.#abort);
    this.#rows = [];
    this.#at = 0;
    this.#request = undefined;
    this.#ahead = undefined;
  }
}
