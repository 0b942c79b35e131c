import { type Bytes, copyBytes } from "../../lib/bytes.ts";
import type { BlockReading } from "../run/run-cursor.ts";
import type { RowCursor } from "./cursor.ts";
import { ScanMemory } from "./scan-memory.ts";
import { ShownRow } from "./shown-row.ts";
import type { View } from "./view.ts";

/** Receives every stored version of a range, by key and newest first, with garbage. Large values are not read. */
export interface VersionVisitor {
  /** The walk begins with the versions of this key whose sequence numbers are less than `below`. */
  key: Bytes;
  readonly below: number;
  readonly end: Bytes;
  /** The bytes are valid until the walk returns. Then it replaces the field `key` by a copy. */
  nextKey(key: Bytes): void;
  /** Returns false to stop. It must not change the store. */
  version(row: ShownRow, sequence: number): boolean;
}

/**
 * Returns whether the walk has reached its end. It can stop and go on inside of a key, which may have millions of versions.
 */
export function walkVersionsIn(view: View, visitor: VersionVisitor): boolean {
  const memory = new ScanMemory();
  try {
    return walk(view, visitor, { readsHeads: true, memoryFor: memory.take });
  } finally {
    visitor.key = copyBytes(visitor.key);
    memory.release();
  }
}

function walk(view: View, visitor: VersionVisitor, reading: BlockReading): boolean {
  const row = new ShownRow();
  const visit = (cursor: RowCursor): boolean => {
    cursor.readRow(row);
    if (!visitor.version(row, cursor.sequence)) return false;
    cursor.nextRow();
    return true;
  };
  const { key: first, below, end } = visitor;
  const older = view.rowCursors(below - 1, reading);
  for (const cursor of older) cursor.seek(first);
  for (const cursor of older)
    while (cursor.isValid && !cursor.isBlind && cursor.compareKey(first) === 0)
      if (!visit(cursor)) return false;
  const cursors = view.rowCursors(view.sequence, reading);
  for (const cursor of cursors) cursor.seekAfter(first);
  // The cursor with the next row comes last. It mostly stays there, so a row costs the same with any number of runs.
  const queue: RowCursor[] = [];
  const enqueue = (cursor: RowCursor): void => {
    if (!cursor.isValid) return;
    let at = queue.length;
    for (; at > 0; at--) {
      const other = queue[at - 1]!;
      if ((cursor.compareKey(other.key) || cursors.indexOf(cursor) - cursors.indexOf(other)) < 0) break;
      queue[at] = other;
    }
    queue[at] = cursor;
  };
  for (const cursor of cursors) enqueue(cursor);
  let key = first;
  for (let cursor = queue.pop(); cursor !== undefined && cursor.compareKey(end) < 0; cursor = queue.pop()) {
    if (cursor.compareKey(key) !== 0) {
      key = cursor.key;
      visitor.nextKey(key);
    }
    if (!visit(cursor)) return false;
    enqueue(cursor);
  }
  return true;
}
