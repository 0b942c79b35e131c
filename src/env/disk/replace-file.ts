import type { Bytes } from "../../lib/bytes.ts";
import { isNoSpace } from "../../lib/error.ts";
import type { Disk } from "./disk.ts";

/**
 * Atomically replaces a small file: a crash leaves either the old or the new content. The new content is durable on return.
 * A crash may leave the temporary file `<name>.new` behind, which the next call replaces.
 */
export function replaceFile(
  disk: Disk,
  directory: string,
  name: string,
  content: Bytes,
  access?: "public",
): void {
  const path = `${directory}/${name}`;
  const temporary = `${path}.new`;
  disk.remove(temporary);
  const file = disk.open(temporary, "create", access);
  try {
    file.write(0, content);
    file.sync();
  } catch (error) {
    if (isNoSpace(error)) disk.remove(temporary);
    throw error;
  } finally {
    file.close();
  }
  disk.rename(temporary, path);
  disk.syncFolder(directory);
}
