import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import type { CallOptions, WriteOptions } from "../call-options.ts";
import { keysPerSliceMax } from "../client-limits.ts";
import { KVError, withoutPromise } from "../kv-error.ts";
import { type RangeReads, rangeRead } from "../reads/range-reads.ts";
import { changeOf, type SendChange } from "./change.ts";
import { transactionOf } from "./compound-writes.ts";

export interface DeleteRangeOptions extends WriteOptions {
  /** Called with the revision of each transaction that has deleted keys. */
  readonly onRevision?: (revision: number) => void;
}

/** The name of the call in error messages. */
const name = "delete the range";

/**
 * Deletes the keys of a range, and returns how many were deleted. If the range is too large for one transaction, the client
 * deletes it in slices. Each slice gets the full timeout in `options`.
 */
export async function deleteRange(
  send: SendChange,
  reads: RangeReads,
  range: KeyRange,
  { onRevision, ...options }: DeleteRangeOptions,
): Promise<number> {
  const deleteAtOnce = async (slice: KeyRange) => {
    const operation = { type: "delete-range", range: slice, returnsPrevious: false } as const;
    const { count, revision } = await send(
      name,
      changeOf(transactionOf([], [operation])),
      readCount,
      options,
    );
    if (count > 0) onRevision?.(revision);
    return count;
  };
  try {
    return await deleteAtOnce(range);
  } catch (error) {
    if (!isTooMuch(error)) throw error;
  }
  let [rest, count, keysPerSlice] = [range, 0, keysPerSliceMax];
  for (;;) {
    try {
      const end = await keyAt(reads, rest, keysPerSlice, options);
      count += await deleteAtOnce({ start: rest.start, end: end ?? rest.end });
      if (end === undefined) return count;
      rest = { start: end, end: range.end };
    } catch (error) {
      // This part of the range may be too large for one transaction: its keys are very long, or other programs have added
      // keys to it. In that case, retry with half as many keys.
      if (!isTooMuch(error) || keysPerSlice === 1) throw count === 0 ? error : incomplete(error, count);
      keysPerSlice = Math.floor(keysPerSlice / 2);
    }
  }
}

/** Returns the key with the zero-based index `place` in the range, or undefined when the range has too few keys. */
async function keyAt(
  reads: RangeReads,
  range: KeyRange,
  place: number,
  options: CallOptions,
): Promise<Bytes | undefined> {
  let passed = 0;
  for await (const { rows } of reads.pages(
    name,
    { ...rangeRead("keys", range, 0), limit: place + 1 },
    options,
  )) {
    if (passed + rows.length > place) return rows[place - passed]!.key;
    passed += rows.length;
  }
  return undefined;
}

/**
 * Decodes the number of deleted keys from a transaction's result. Skips the first two bytes: whether the comparisons were
 * true, and the status of the deletion.
 */
function readCount(payload: ByteReader, { revision }: AnswerHead): { count: number; revision: number } {
  payload.pass(2);
  return { count: payload.varint(), revision };
}

function isTooMuch(error: unknown): boolean {
  return error instanceof KVError && error.code === "ErrTooMuch";
}

/**
 * Returns the error for a range deletion that failed after its earlier requests had deleted `count` keys. A KVError gets
 * the outcome `unknown`, because the call was partly done. Any other error is returned unchanged.
 */
export function incomplete(error: unknown, count: number): unknown {
  if (!(error instanceof KVError)) return error;
  const text = `${count} keys of the range were deleted, and then the call failed; repeat it to delete the rest`;
  return new KVError("unknown", error.code, `${text}: ${withoutPromise(error)}`);
}
