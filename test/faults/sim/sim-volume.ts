import type { FileSystemSpace, FileSystems } from "../../../src/env/disk/file-systems.ts";
import type { SimProcess } from "./sim-process.ts";

const blockBytes = 4096;

/** A file system of a limited size. It may hold a part of one machine's files, or those of several machines. */
export class SimVolume {
  readonly id: string;
  readonly totalBytes: number;
  /** What the servers' files take, in whole blocks. */
  usedBytes = 0;
  /**
   * What another program has taken. With "blocks", it also takes each block that becomes free. With "quota", writes fail
   * although free space is reported.
   */
  taken: { readonly bytes: number } | "blocks" | "inodes" | "quota" | undefined;
  /** Whether blocks can be allocated in advance, as on ext4 and xfs. */
  keepsAllocations = false;

  constructor(id: string, totalBytes: number) {
    this.id = id;
    this.totalBytes = totalBytes;
  }

  get space(): FileSystemSpace {
    const { totalBytes, usedBytes, taken } = this;
    const takenBytes = taken === "blocks" ? totalBytes : typeof taken === "object" ? taken.bytes : 0;
    return {
      totalBytes,
      freeBytes: Math.max(0, totalBytes - usedBytes - takenBytes),
      lacksInodes: taken === "inodes",
      keepsAllocations: this.keepsAllocations,
    };
  }

  get writableBytes(): number {
    return this.taken === "quota" ? 0 : this.space.freeBytes;
  }
}

export function inBlocks(bytes: number): number {
  return Math.ceil(bytes / blockBytes) * blockBytes;
}

/** A measurement is out of date when it arrives. */
export function fileSystemsOf(process: SimProcess, volumeOf: (path: string) => SimVolume): FileSystems {
  return {
    idOf: (path) => volumeOf(path).id,
    spaceOf: (path) => volumeOf(path).space,
    measure(path, done) {
      const { space } = volumeOf(path);
      process.after(2, () => done(space));
    },
  };
}
