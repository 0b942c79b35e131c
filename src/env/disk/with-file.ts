import type { Disk, DiskFile } from "./disk.ts";

/** Opens a file for reading, and closes it when `use` returns or throws. */
export function withFile<Result>(disk: Disk, path: string, use: (file: DiskFile) => Result): Result {
  const file = disk.open(path, "read");
  try {
    return use(file);
  } finally {
    file.close();
  }
}
