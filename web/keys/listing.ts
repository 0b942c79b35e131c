/** Reads lists of keys. All pages of one list show the same revision. */

import { queryOf, type Scope } from "../access/scope.ts";
import type { Query } from "../api.ts";
import { readKeys } from "./local-copy.tsx";

export interface Listing {
  readonly revision: number;
  readonly records: readonly object[];
  readonly folders?: readonly object[];
  /** The query of the next page. */
  readonly nextQuery?: string;
}

/** The most rows that the server puts into a page. */
export const rowsMax = 10_000;

export async function countOf(scope: Scope): Promise<number> {
  return (await readKeys<{ count: number }>("kv", { ...queryOf(scope), count: 1 })).count;
}

export async function* pagesOf(query: Query): AsyncGenerator<Listing, undefined> {
  for (let next = query; ;) {
    const page = await readKeys<Listing>("kv", next);
    yield page;
    if (page.nextQuery === undefined) return;
    next = Object.fromEntries(new URLSearchParams(page.nextQuery));
  }
}
