import type { Bytes } from "../../lib/bytes.ts";

/** An input up to this size is checked whole before a key is stored. */
const checkedBytesMax = 16 * 1024 * 1024;

export interface Checks {
  /** Reads the start of the input, and tells whether it has a record on each line. */
  isJsonLines(chunks: AsyncIterable<Bytes>): Promise<boolean>;
  check(whole: readonly Bytes[]): Promise<unknown>;
}

/**
 * Passes the chunks on, but first gives an input of ordinary size to `check`. A pipe with a record on each line is not held
 * back, because it may never end.
 */
export async function* checkedFirst(
  chunks: AsyncIterable<Bytes>,
  isPipe: boolean,
  { isJsonLines, check }: Checks,
): AsyncGenerator<Bytes> {
  const source = chunks[Symbol.asyncIterator]();
  /** The reads that have begun. A reader that unpacks may leave one unfinished. */
  const held: Promise<IteratorResult<Bytes>>[] = [];
  let [isHolding, isWhole] = [true, false];
  async function* head(): AsyncGenerator<Bytes> {
    for (let [at, bytes] = [0, 0]; isHolding && bytes <= checkedBytesMax; at++) {
      held[at] ??= source.next();
      const next = await held[at]!;
      isWhole ||= next.done === true;
      if (next.done) return;
      bytes += next.value.length;
      yield next.value;
    }
  }
  try {
    if (!isPipe || !(await isJsonLines(head()))) {
      const start = await Array.fromAsync(head());
      if (isWhole) await check(start);
    }
    isHolding = false;
    for (;;) {
      const next = await (held.shift() ?? source.next());
      if (next.done) return;
      yield next.value;
    }
  } finally {
    // Not awaited: it would wait for an unfinished read of a silent pipe.
    source.return?.().catch(() => {});
  }
}
