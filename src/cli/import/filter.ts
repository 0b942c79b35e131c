import { KVError } from "../../client/kv-error.ts";
import { concatBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { type ImportEntry, type ImportedPut, MalformedLine, type Reading } from "./reading.ts";

/** Yields the entries that --from and --exclude do not skip. Adds the prefix to their keys, and the line to their errors. */
export async function* chosen(
  entries: AsyncIterable<ImportEntry>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const { from, prefix, isExcluded, trims } = reading.options;
  for await (const entry of entries) {
    if (entry.line < from) continue;
    const read = (): ImportedPut => {
      try {
        const put = trims ? trimmed(entry.read()) : entry.read();
        return prefix === undefined ? put : { ...put, key: concatBytes([prefix, put.key]) };
      } catch (error) {
        throw isTooLarge(error)
          ? tooLargeAt(entry.line, error)
          : new MalformedLine(entry.line, messageOf(error));
      }
    };
    if (isExcluded === undefined) yield { ...entry, read };
    else {
      const put = read();
      if (!isExcluded(fromUtf8(put.key.subarray(prefix?.length)))) yield { ...entry, read: () => put };
    }
  }
  if (reading.lineCount < from - 1)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `--from is ${from}, but there are only ${reading.lineCount} lines`,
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
