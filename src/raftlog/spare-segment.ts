import type { Disk } from "../env/disk/disk.ts";
import { KvraftError } from "../lib/error.ts";
import { segmentName, unfinishedName } from "./segment.ts";

/** No segment has batch 0. Earlier releases take the file for an unfinished segment, and remove it. */
export const spareName = unfinishedName(segmentName(0, 0));
/**
 * Empty files that keep the directory too large for its inode. xfs stores a small directory in the inode, and cannot rename
 * the spare segment on a full disk if the new name would need the directory's first block.
 */
const paddingNames = [1, 2, 3, 4, 5].map((index) => unfinishedName(segmentName(index, 0)));

export function belongsToSpare(name: string): boolean {
  return name === spareName || paddingNames.includes(name);
}

/**
 * An empty file with allocated blocks, which becomes the next segment when the disk has no space for a new one. Its blocks
 * are never free in between, so a program that keeps filling the disk cannot take them.
 */
export class SpareSegment {
  /** How many bytes are allocated. */
  bytes = 0;
  /** Whether the writer is using the file under its old name. */
  isTaken = false;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#path = `${directory}/${spareName}`;
    if (!disk.exists(this.#path)) return;
    // A crash may have interrupted its first write.
    if (disk.read(this.#path)?.length !== 0) disk.remove(this.#path);
    else this.bytes = disk.allocate?.(this.#path, 0) ?? 0;
  }

  /** Allocates this many bytes in all. Returns false if the disk has refused that for lack of space. */
  allocate(bytes: number): boolean {
    if (this.bytes >= bytes || this.isTaken) return true;
    try {
      const allocatedBytes = this.#disk.allocate?.(this.#path, bytes);
      this.bytes = allocatedBytes ?? this.bytes;
      for (const path of paddingNames.map((name) => `${this.#directory}/${name}`))
        if (this.bytes > 0 && !this.#disk.exists(path)) this.#disk.open(path, "create").close();
      return allocatedBytes === undefined || allocatedBytes >= bytes;
    } catch (error) {
      // Nothing depends on the file, and a failing disk shows at the next write of the log.
      if (!(error instanceof KvraftError)) throw error;
      return error.code !== "NO_SPACE";
    }
  }

  /** Hands the file to the writer, which must rename or remove it, and then reset `isTaken`. */
  take(): { readonly path: string; readonly allocatedBytes: number } {
    const allocatedBytes = this.bytes;
    [this.bytes, this.isTaken] = [0, true];
    return { path: this.#path, allocatedBytes };
  }
}
