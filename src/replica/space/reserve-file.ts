import type { Disk } from "../../env/disk/disk.ts";
import { Prng } from "../../env/prng.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { createScratchFile, keptScratchPaths } from "../folder/scratch.ts";

/**
 * The two files that reserve disk space. A running server may delete `running`. Only a start deletes `start`, because a
 * program that keeps filling the disk takes whatever is freed.
 */
export const reserveNames = {
  start: keptScratchPaths.startReserve,
  running: keptScratchPaths.runningReserve,
};

/** Removes both files. Returns whether that has freed any space. */
export function releaseReserves(disk: Disk, dataDir: string): boolean {
  const paths = Object.values(reserveNames)
    .map((name) => `${dataDir}/${name}`)
    .filter((path) => disk.exists(path));
  for (const path of paths) disk.remove(path);
  return paths.length > 0;
}

/** A file that only keeps space and an inode from other programs. Nothing depends on it, so its errors are ignored. */
export class ReserveFile {
  readonly #disk: Disk;
  readonly #path: string;
  /** The size of the file, also while it is being written. */
  #bytes = 0;
  #isWriting = false;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    this.#attempt(() => {
      const file = disk.open(path, "read");
      this.#bytes = file.size();
      file.close();
    });
  }

  /** Begins to write the file, unless it has this size already. */
  ensure(bytes: number): void {
    if (this.#bytes >= bytes || this.#isWriting) return;
    this.#attempt(() => {
      const file = createScratchFile(this.#disk, this.#path);
      [this.#bytes, this.#isWriting] = [bytes, true];
      file.writeDurably(0, incompressible(bytes), (error) => {
        file.close();
        this.#isWriting = false;
        if (error !== undefined) this.release();
      });
    });
  }

  release(): void {
    if (this.#bytes > 0) this.#attempt(() => this.#disk.remove(this.#path));
    this.#bytes = 0;
  }

  #attempt(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
  }
}

/** Zeros would take no space on a file system that compresses. */
function incompressible(bytes: number): Bytes {
  const [prng, words] = [new Prng(bytes), new Uint32Array(Math.ceil(bytes / 4))];
  for (let at = 0; at < words.length; at++) words[at] = prng.u32();
  return new Uint8Array(words.buffer, 0, bytes);
}
