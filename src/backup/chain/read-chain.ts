import type { BackupStorage } from "../../env/storage/storage.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { ListedIncrement } from "./chains.ts";
import { decodeIncrement, type Increment } from "./increment.ts";
import { type IncrementName, shortChecksum } from "./increment-name.ts";

/** So many files, or bytes, are fetched at once. */
const aheadFilesMax = 32;
const aheadBytesMax = 32 * 1024 * 1024;

/** Yields the files in their order, each with its pending content. */
export function* fetchAhead(
  storage: Pick<BackupStorage, "read">,
  files: readonly ListedIncrement[],
): Generator<readonly [ListedIncrement, Promise<Bytes | undefined>]> {
  const ahead: Promise<Bytes | undefined>[] = [];
  let [next, bytes] = [0, 0];
  for (const file of files) {
    for (; next < files.length && ahead.length < aheadFilesMax && bytes < aheadBytesMax; next++) {
      const content = storage.read(files[next]!.name);
      // The caller may stop before it comes to this file.
      content.catch(() => {});
      ahead.push(content);
      bytes += files[next]!.bytes;
    }
    yield [file, ahead.shift()!];
    bytes -= file.bytes;
  }
}

/** Like `decodeIncrement`, but also throws DecodeError if the content is gone, or is not what the name says. */
export function decodeListed(listed: IncrementName, bytes: Bytes | undefined): Increment {
  if (bytes === undefined)
    throw new DecodeError("the file was removed meanwhile, perhaps by the retention policy");
  const increment = decodeIncrement(bytes);
  const isNamed = (["number", "revision", "timeMs"] as const).every(
    (field) => increment[field] === listed[field],
  );
  if (isNamed && shortChecksum(increment.checksum) === listed.checksum) return increment;
  throw new DecodeError("the file's content is that of another incremental backup than its name says");
}
