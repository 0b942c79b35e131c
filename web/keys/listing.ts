/** Reads lists of keys. All pages of one list show the same revision. */
import { hexKey, type Query, read } from "../api.ts";

export interface Listing {
  readonly revision: number;
  readonly records: readonly object[];
  readonly folders?: readonly object[];
  /** The query of the next page. */
  readonly nextQuery?: string;
}

/** The most rows that the server puts into a page. */
export const rowsMax = 10_000;

export const queryOf = (prefix: string): Query => ({ encoding: "hex", prefix: hexKey(prefix) });

export async function* pagesOf(query: Query): AsyncGenerator<Listing, undefined> {
  for (let page = await read<Listing>("kv", query); ; page = await read<Listing>(`kv${page.nextQuery}`)) {
    yield page;
    if (page.nextQuery === undefined) return;
  }
}
