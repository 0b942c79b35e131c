import type { Disk } from "../../env/disk/disk.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { createScratchFile, ignoringDiskErrors, keptScratchPaths } from "./scratch.ts";

/**
 * A file that names the work which needs much memory, while it lasts. A process that the kernel kills cannot log why, so the
 * next one reads the file. It is never synced, and its errors are ignored, because its loss only costs a log line.
 */
export class CrashMarker {
  readonly #disk: Disk;
  readonly #path: string;
  #work = "";

  constructor(disk: Disk, dataDir: string) {
    this.#disk = disk;
    this.#path = `${dataDir}/${keptScratchPaths.crashMarker}`;
  }

  /** Returns the work that the previous process has left unfinished, or "", and removes its note. */
  takeLeftover(): string {
    this.#work = fromUtf8(ignoringDiskErrors(() => this.#disk.read(this.#path)) ?? emptyBytes);
    const work = this.#work;
    this.set("");
    return work;
  }

  /** "" says that no such work is under way. */
  set(work: string): void {
    if (work === this.#work) return;
    this.#work = work;
    ignoringDiskErrors(() => {
      if (work === "") return this.#disk.remove(this.#path);
      const file = createScratchFile(this.#disk, this.#path);
      try {
        file.write(0, toUtf8(work));
      } finally {
        file.close();
      }
    });
  }

  stop(): void {
    this.set("");
  }
}
