import { KVError } from "../../client/kv-error.ts";
import { concatBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { type ImportEntry, type ImportedPut, MalformedLine, type Reading } from "./reading.ts";
import { RepeatedKeys } from "./repeated-keys.ts";

/** So many records without a value are held back, to see whether any record has one. */
const heldEntriesMax = 10_000;

/**
 * Yields the entries that --from, --exclude and --repeated do not skip. Adds the prefix to their keys, and the line to their
 * errors.
 */
export function chosen(entries: AsyncIterable<ImportEntry>, reading: Reading): AsyncGenerator<ImportEntry> {
  const filtered = filteredEntries(entries, reading);
  return reading.allows("empty-values") ? filtered : withAnyValue(filtered);
}

async function* filteredEntries(
  entries: AsyncIterable<ImportEntry>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const { from, prefix, isExcluded, trims, repeated } = reading.options;
  const repeats = new RepeatedKeys(reading);
  const putOf = (entry: ImportEntry): ImportedPut | undefined => {
    try {
      const put = trims ? trimmed(entry.read()) : entry.read();
      if (isExcluded?.(fromUtf8(put.key))) return undefined;
      const isRepeated = !put.hasLease && repeats.isRepeated(put, entry.line);
      if (isRepeated && repeated === "first") return undefined;
      return { ...put, key: prefix === undefined ? put.key : concatBytes([prefix, put.key]), isRepeated };
    } catch (error) {
      if (error instanceof MalformedLine) throw error;
      throw isTooLarge(error)
        ? tooLargeAt(entry.line, error)
        : new MalformedLine(entry.line, messageOf(error));
    }
  };
  for await (const entry of entries) {
    if (entry.line < from) {
      // The import that is continued has stored this key, so a later line may repeat it.
      if (repeated !== "last") orUndefined(() => putOf(entry));
    } else if (isExcluded === undefined && repeated !== "first")
      yield { ...entry, read: () => putOf(entry)! };
    else {
      const put = putOf(entry);
      if (put !== undefined) yield { ...entry, read: () => put };
    }
  }
  if (reading.lineCount < from - 1)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `--from is ${from}, but there are only ${reading.lineCount} lines`,
    );
}

/** Throws before the first entry if no record has a value: `etcdctl get --keys-only` writes each as if it were empty. */
async function* withAnyValue(entries: AsyncGenerator<ImportEntry>): AsyncGenerator<ImportEntry> {
  const held: ImportEntry[] = [];
  try {
    while (held.length < heldEntriesMax) {
      const { done, value: entry } = await entries.next();
      if (done) break;
      const put = entry.read();
      held.push({ ...entry, read: () => put });
      if (put.lacksValue) continue;
      yield* held.splice(0);
      return yield* entries;
    }
  } finally {
    await entries.return(undefined);
  }
  if (held.length === 0) return;
  const which = held.length < heldEntriesMax ? "no record" : `none of the first ${heldEntriesMax} records`;
  throw new MalformedLine(
    held[0]!.line,
    `${which} has a value; export without --keys-only, or give --allow empty-values to store empty values`,
  );
}

/** Removes what editors and `echo` put around a text. Text of several lines keeps the indentation of its first. */
export function trimmed(put: ImportedPut): ImportedPut {
  const text = fromUtf8Strict(put.value)?.trimEnd();
  if (text === undefined || text.includes("\0")) return put;
  return { ...put, value: toUtf8(text.includes("\n") ? text.replace(/^\ufeff/, "") : text.trimStart()) };
}

export function isTooLarge(error: unknown): error is KVError {
  return error instanceof KVError && error.code === "ErrTooLarge";
}

export function tooLargeAt(line: number, { outcome, code, message }: KVError): KVError {
  return new KVError(outcome, code, `Cannot import line ${line}: ${message}`);
}
