import { KVError } from "../../client/kv-error.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { DamagedLine, type ImportEntry, type ImportedPut, type Reading } from "./reading.ts";

/** Yields the entries from the line of --from on. They have the prefix, and their errors name the line. */
export async function* chosen(
  entries: AsyncIterable<ImportEntry>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const { from, prefix } = reading.options;
  for await (const entry of entries) {
    if (entry.line < from) continue;
    const read = (): ImportedPut => {
      try {
        const put = entry.read();
        return prefix === undefined ? put : { ...put, key: concatBytes([prefix, put.key]) };
      } catch (error) {
        throw isTooLarge(error)
          ? tooLargeAt(entry.line, error)
          : new DamagedLine(entry.line, messageOf(error));
      }
    };
    yield { ...entry, read };
  }
  if (reading.lineCount < from - 1)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `--from is ${from}, but there are only ${reading.lineCount} lines`,
    );
}

export function isTooLarge(error: unknown): error is KVError {
  return error instanceof KVError && error.code === "ErrTooLarge";
}

export function tooLargeAt(line: number, { outcome, code, message }: KVError): KVError {
  return new KVError(outcome, code, `Cannot import line ${line}: ${message}`);
}
