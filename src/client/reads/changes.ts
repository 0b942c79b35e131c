import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { type ChangePiece, decodePiece } from "../../wire/history/change-piece.ts";
import { type EventKind, eventKinds } from "../../wire/history/event.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import { checkLimit, checkRevision, checkWhole } from "../arguments/given-numbers.ts";
import { rangeOf } from "../arguments/given-range.ts";
import { type RangeOptions, type RangeReads, rangeRead } from "./range-reads.ts";
import { type RowPage, readPage } from "./scanned-record.ts";

export interface ChangesOptions extends RangeOptions {
  /** Only the changes after this revision. Default: all that the history has. */
  readonly since?: number;
  /** At most this many revisions. Default: no limit. */
  readonly limit?: number;
  /** Lists at most this many keys of each revision. `counts` still has all. Default: no limit. */
  readonly maxKeys?: number;
}

export interface ChangedKey {
  readonly type: EventKind;
  readonly key: Bytes;
  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly keyText: string;
}

/** What one revision has changed in a range of keys. */
export interface RevisionChanges extends ChangeOrigin {
  readonly revision: number;
  readonly counts: Readonly<Record<EventKind, number>>;
  /** In the order of the changes. */
  readonly keys: readonly ChangedKey[];
}

export function changedKey(type: EventKind, key: Bytes): ChangedKey {
  return { type, key, keyText: fromUtf8(key) };
}

/** Throws a TypeError for a wrong option at once. Each loop over the result reads anew. */
export function changesOf(reads: RangeReads, options: ChangesOptions): AsyncIterable<RevisionChanges> {
  const { since: after = 0, maxKeys: keysMax = Number.MAX_SAFE_INTEGER } = options;
  checkWhole("since", after, 0);
  checkWhole("maxKeys", keysMax, 0);
  const limit = checkLimit(options.limit);
  const asked = {
    ...rangeRead("changes", rangeOf(options), checkRevision(options.revision)),
    limit,
    changes: { after, keysMax },
  };
  const read = {
    name: "read the changes",
    decode: (payload: Parameters<typeof readPage>[0]) => readPage(payload, decodePiece),
  };
  return {
    async *[Symbol.asyncIterator]() {
      let count = 0;
      for await (const changes of joined(reads.pagesOf(read, asked, options), keysMax)) {
        yield changes;
        if (++count === limit) return;
      }
    },
  };
}

async function* joined(
  pages: AsyncIterable<RowPage<ChangePiece>>,
  keysMax: number,
): AsyncGenerator<RevisionChanges> {
  let pieces: ChangePiece[] = [];
  const take = (): RevisionChanges => {
    const inOrder = pieces.reverse();
    pieces = [];
    const counts = { put: 0, delete: 0, expired: 0 };
    for (const piece of inOrder) for (const kind of eventKinds) counts[kind] += piece.counts[kind];
    const keys = inOrder.flatMap((piece) => piece.keys).slice(0, keysMax);
    return { ...inOrder[0]!, counts, keys: keys.map(({ kind, key }) => changedKey(kind, key)) };
  };
  for await (const { rows, count: wholeFrom } of pages) {
    for (const piece of rows) {
      if (pieces.length > 0 && pieces[0]!.revision !== piece.revision) yield take();
      pieces.push(piece);
    }
    if (pieces.length > 0 && pieces[0]!.revision >= wholeFrom) yield take();
  }
}
