import { memoryShare } from "../../env/memory-limit.ts";
import type { FileParts } from "../../env/storage/file-parts.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { ListedIncrement } from "./chains.ts";
import { decodeIncrement, decodeIncrementParts, type Increment } from "./increment.ts";
import { type IncrementName, shortChecksum } from "./increment-name.ts";

/** So many files, or bytes, are fetched at once. A file with more bytes is read in parts. */
const aheadFilesMax = 32;
const aheadBytesMax = (): number => memoryShare(32 * 1024 * 1024);

type Content = Bytes | FileParts | undefined;

export function fetchIncrement(storage: Pick<BackupStorage, "read">, name: string): Promise<Content> {
  return storage.read(name, aheadBytesMax());
}

/** Yields the files in their order, each with its pending content. */
export function* fetchAhead(
  storage: Pick<BackupStorage, "read">,
  files: readonly ListedIncrement[],
): Generator<readonly [ListedIncrement, Promise<Content>]> {
  const ahead: Promise<Content>[] = [];
  let [next, bytes] = [0, 0];
  for (const file of files) {
    for (; next < files.length && ahead.length < aheadFilesMax && bytes < aheadBytesMax(); next++) {
      const content = fetchIncrement(storage, files[next]!.name);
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
export async function decodeListed(listed: IncrementName, content: Content): Promise<Increment> {
  if (content === undefined)
    throw new DecodeError("the file was removed meanwhile, perhaps by the retention policy");
  const increment =
    content instanceof Uint8Array ? decodeIncrement(content) : await decodeIncrementParts(content);
  const isNamed = (["number", "revision", "timeMs"] as const).every(
    (field) => increment[field] === listed[field],
  );
  if (isNamed && shortChecksum(increment.checksum) === listed.checksum) return increment;
  throw new DecodeError("the file's content is that of another incremental backup than its name says");
}
