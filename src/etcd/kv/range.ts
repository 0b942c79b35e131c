import { rangeOfKey } from "../../kv/key-range.ts";
import { isPlain, type Query, type SelectedRow, Selector } from "../../kv/query.ts";
import type { RangeRead } from "../../kv/range-read.ts";
import { type Bytes, copyBytes, equalBytes } from "../../lib/bytes.ts";
import type { Rows } from "../../service/key-values.ts";
import type { Call } from "../call.ts";
import { code, errors, ownError } from "../errors.ts";

/** What a query has found, besides its rows. */
export interface Found {
  readonly revision: number;
  readonly count: number;
  readonly hasMore: boolean;
}

/** Takes some rows of a query. The read goes on when the promise has resolved. */
type Take = (rows: readonly SelectedRow[]) => Promise<void> | undefined;

/** Sorted rows are handed on in slices of this many, one slice in a turn of the event loop. */
const sliceRows = 500;

/** Answers a query from the pages of one revision, and hands the selected rows to `take` in their order. */
export async function runQuery(call: Call, query: Query, isStale: boolean, take: Take): Promise<Found> {
  const { range, revision } = query;
  if (revision === 0 && range.end !== undefined && equalBytes(range.end, rangeOfKey(range.start).end!))
    return ofOneKey(call, query, isStale, take);
  return isPlain(query) ? inKeyOrder(call, query, isStale, take) : sorted(call, query, isStale, take);
}

async function ofOneKey(call: Call, query: Query, isStale: boolean, take: Take): Promise<Found> {
  const key = query.range.start;
  const { revision, record } = await call.db.get(call, key, isStale);
  if (record === undefined) return { revision, count: 0, hasMore: false };
  const selector = new Selector(query);
  if (selector.wantsRecord) selector.add(key, record);
  await take(selector.finish().rows);
  return { revision, count: 1, hasMore: false };
}

async function inKeyOrder(call: Call, query: Query, isStale: boolean, take: Take): Promise<Found> {
  const { range, reads } = query;
  const limit = reads === "count" ? 0 : query.limit;
  const first = await call.db.range(call, { ...readOf(query, reads), limit }, isStale);
  let [count, last]: [number, Bytes | undefined] = [0, undefined];
  for await (const page of pagesFrom(call, first)) {
    count += page.count;
    last = page.rows.at(-1)?.key ?? last;
    if (page.rows.length > 0) await take(page.rows as readonly SelectedRow[]);
  }
  const { revision, shownRevision } = first;
  if (limit === 0 || count < limit) return { revision, count, hasMore: false };
  const rest = {
    ...query,
    revision: shownRevision,
    range: { start: rangeOfKey(last!).end!, end: range.end },
  };
  for await (const page of pagesFrom(call, await call.db.nextPage(call, readOf(rest, "count"))))
    count += page.count;
  return { revision, count, hasMore: count > limit };
}

async function sorted(call: Call, query: Query, isStale: boolean, take: Take): Promise<Found> {
  const reads = query.reads === "heads" && query.sortBy === "value" ? "records" : query.reads;
  const first = await call.db.range(call, readOf(query, reads), isStale);
  const selector = new Selector(query);
  let heldBytes = 0;
  try {
    for await (const { rows, count } of pagesFrom(call, first)) {
      if (reads === "count") selector.pass(count);
      // The rows are copied, because a view of one would keep its whole page.
      for (const { key, record } of rows)
        if (selector.wantsRecord)
          selector.add(copyBytes(key), { ...record!, value: copyBytes(record!.value) });
        else selector.pass(1);
      if (selector.rowCount > sortedRowsMax || selector.bytes > call.host.limits.clientBytes / 4)
        throw tooManyToSort;
      call.source.hold(selector.bytes - heldBytes);
      heldBytes = selector.bytes;
    }
    const { rows, hasMore } = selector.finish();
    for (let at = 0; at < rows.length; at += sliceRows) {
      if (at > 0) await call.pause();
      await take(rows.slice(at, at + sliceRows));
    }
    return { revision: first.revision, count: selector.count, hasMore };
  } finally {
    call.source.hold(-heldBytes);
  }
}

/** Sorting is one step of the event loop, and this many rows take about 100 ms. */
const sortedRowsMax = 200_000;
const tooManyToSort = ownError(
  code.resourceExhausted,
  `the range has too many keys or bytes to sort them (at most ${sortedRowsMax} keys); give a limit, or read in key order`,
);

function readOf({ range, revision }: Query, reads: RangeRead["reads"]): RangeRead {
  return { reads, keys: range, revision, limit: 0, isReverse: false, bytesMax: 0 };
}

export async function* pagesFrom(call: Call, first: Rows): AsyncGenerator<Rows> {
  for (let page = first; ; page = await call.db.nextPage(call, page.next)) {
    yield page;
    if (page.next === undefined) return;
    if (call.isGone) throw errors.canceled;
  }
}
