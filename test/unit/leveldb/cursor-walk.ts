import type { Cursor } from "../../../src/leveldb/read/cursor.ts";
import { type Bytes, compareBytes } from "../../../src/lib/bytes.ts";

/**
 * Moves a cursor as `moveCursor` does, and then moves on while the cursor is blind. `rows` are the rows that the cursor may
 * see.
 */
export function moveToVisible(cursor: Cursor, choice: number, ...rest: Rest): number {
  const place = moveCursor(cursor, choice, ...rest);
  const isBackward = choice === 1 || choice === 4 || choice >= 10;
  while (cursor.isValid && cursor.isBlind)
    if (isBackward) cursor.prev();
    else cursor.next();
  return place;
}

type Rest = [target: Bytes, place: number, rows: readonly { readonly key: Bytes }[]];

/**
 * Moves a cursor: `choice` 0 to 4 is a seek, 5 to 9 is next, and larger numbers are prev. `rows` are the rows that the
 * cursor stops on, in order. Returns the place in `rows` where the cursor should be.
 */
export function moveCursor(
  cursor: Cursor,
  choice: number,
  target: Bytes,
  place: number,
  rows: readonly { readonly key: Bytes }[],
): number {
  switch (choice) {
    case 0:
      cursor.seekToFirst();
      return 0;
    case 1:
      cursor.seekToLast();
      return rows.length - 1;
    case 2:
      cursor.seek(target);
      return rows.findIndex(({ key }) => compareBytes(key, target) >= 0);
    case 3:
      cursor.seekAfter(target);
      return rows.findIndex(({ key }) => compareBytes(key, target) > 0);
    case 4:
      cursor.seekBefore(target);
      return rows.findLastIndex(({ key }) => compareBytes(key, target) < 0);
  }
  if (choice < 10) cursor.next();
  else cursor.prev();
  return choice < 10 ? place + 1 : place - 1;
}
