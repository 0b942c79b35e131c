import type { Disk } from "../../env/disk/disk.ts";
import type { FileSystemSpace } from "../../env/disk/file-systems.ts";
import { Prng } from "../../env/prng.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Persister } from "../../raftlog/persister.ts";
import { createScratchFile, keptScratchPaths } from "../datadir/scratch.ts";
import { type Budget, reserveFileBytesOn, spareSegmentBytesOn } from "./budget.ts";

/**
 * The space that a member keeps from other programs. The log writes into its spare segment. The other two files only give
 * their space back, which a program that keeps filling the disk takes at once. So only a start deletes the second one.
 */
export class ReserveFiles {
  /** Whether the spare segment has found no space although enough is reported, as at a quota of the user. */
  isRefused = false;
  readonly running: ReserveFile;
  readonly #start: ReserveFile;
  readonly #log: Pick<Persister, "spare">;

  constructor(disk: Disk, dataDir: string, log: Pick<Persister, "spare">) {
    this.running = new ReserveFile(disk, `${dataDir}/${keptScratchPaths.runningReserve}`);
    this.#start = new ReserveFile(disk, `${dataDir}/${keptScratchPaths.startReserve}`);
    this.#log = log;
  }

  /** Creates the files that are missing, as far as they fit. Both lists have the store's file system first. */
  keep(budgets: readonly Budget[], spaces: readonly FileSystemSpace[]): void {
    const [{ headroomBytes, reservedBytes }, ofLog] = [budgets[0]!, spaces.at(-1)!];
    const [bytes, spareBytes] = [
      reserveFileBytesOn(spaces[0]!.totalBytes),
      spareSegmentBytesOn(ofLog.totalBytes),
    ];
    const isSpareDue = ofLog.keepsAllocations === true && budgets.at(-1)!.headroomBytes >= 2 * spareBytes;
    this.isRefused = isSpareDue && !this.#log.spare.allocate(spareBytes);
    if (headroomBytes + reservedBytes >= 1.5 * bytes) this.#start.ensure(bytes);
    if (headroomBytes >= 4 * bytes && !this.isRefused) this.running.ensure(bytes);
  }
}

/** Removes the two files that give their space back. Returns whether that has freed any space. */
export function releaseReserves(disk: Disk, dataDir: string): boolean {
  const paths = [keptScratchPaths.startReserve, keptScratchPaths.runningReserve]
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
