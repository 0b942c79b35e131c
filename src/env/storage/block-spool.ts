import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { roundedSize } from "../../lib/text.ts";
import { currentMemoryLimit, memoryShare } from "../memory-limit.ts";
import { roomCheckOf } from "../spool.ts";
import { chooseSpool, clearSpool } from "../spool-directory.ts";

export interface SpoolBounds {
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

function defaultBounds(): SpoolBounds {
  return { memoryBytes: memoryShare(16 * 1024 * 1024), diskBytes: 4 * 1024 * 1024 * 1024 };
}

/** Blocks that the disk does not take may fill this part of the memory limit. */
const overflowPart = 1 / 8;
/** A block counts as at least this much, which bounds their number. */
const blockBytesMin = 4096;

/** A block in memory, or the path of its file. */
type Block = { readonly content: Bytes | string; readonly bytes: number };

interface SpoolDirectory {
  readonly path: string;
  readonly checkRoom: (bytes: number) => void;
}

/**
 * Keeps numbered lists of blocks until they are sent: in memory, and beyond that in files that take at most half of the
 * free space. Its user must stop while there is no room. A user that cannot stop may overflow into memory, up to a bound.
 */
export class BlockSpool implements Disposable {
  readonly #dataDir: string;
  readonly #bounds: SpoolBounds;
  readonly #lists = new Map<number, Block[]>();
  readonly #used = { memoryBytes: 0, diskBytes: 0 };
  #directory: Promise<SpoolDirectory> | undefined;
  #fileCount = 0;
  /** Whether the last block that should have gone to the disk has stayed in memory. */
  #isFull = false;

  constructor(dataDir: string, bounds: SpoolBounds = defaultBounds()) {
    this.#dataDir = dataDir;
    this.#bounds = bounds;
  }

  get hasRoom(): boolean {
    return !this.#isFull || this.#used.memoryBytes < this.#bounds.memoryBytes;
  }

  async add(list: number, block: Bytes): Promise<void> {
    // The spool must not look empty while the block is written, or `remove` would delete its directory.
    if (!this.#lists.has(list)) this.#lists.set(list, []);
    const bytes = Math.max(blockBytesMin, block.length);
    const isOver = this.#used.memoryBytes + bytes > this.#bounds.memoryBytes;
    const path = isOver ? await this.#write(block, bytes).catch(() => undefined) : undefined;
    this.#isFull = isOver && path === undefined;
    const overflowBytes = overflowPart * currentMemoryLimit();
    if (this.#isFull && this.#used.memoryBytes + bytes > overflowBytes)
      throw new KvraftError("NO_SPACE", {
        action: "keep the changes for an incremental backup",
        problem: `the spool is full, and they need more than ${roundedSize(overflowBytes)} of memory`,
        advice: "free space in the data directory or in TMPDIR",
      });
    this.#used[path === undefined ? "memoryBytes" : "diskBytes"] += bytes;
    const blocks = this.#lists.get(list) ?? [];
    blocks.push({ content: path ?? block, bytes });
    this.#lists.set(list, blocks);
  }

  /** Yields the blocks of the lists, and reads each from the disk only when its turn has come. */
  *read(lists: readonly number[]): Generator<Bytes> {
    for (const { content } of lists.flatMap((list) => this.#lists.get(list) ?? []))
      yield typeof content === "string" ? readFileSync(content) : content;
  }

  remove(list: number): void {
    for (const { content, bytes } of this.#lists.get(list) ?? []) {
      if (typeof content === "string") rmSync(content, { force: true });
      this.#used[typeof content === "string" ? "diskBytes" : "memoryBytes"] -= bytes;
      this.#isFull = false;
    }
    this.#lists.delete(list);
    // Clean up when the spool is empty, so that the free space is measured again when it is next needed.
    if (this.#lists.size === 0) this[Symbol.dispose]();
  }

  readonly [Symbol.dispose] = (): void => {
    process.off("exit", this[Symbol.dispose]);
    if (this.#directory !== undefined) clearSpool(this.#dataDir, "changes");
    this.#directory = undefined;
  };

  async #write(block: Bytes, bytes: number): Promise<string | undefined> {
    if (this.#used.diskBytes + bytes > this.#bounds.diskBytes) return undefined;
    this.#directory ??= this.#makeDirectory();
    const directory = await this.#directory;
    directory.checkRoom(bytes);
    const path = `${directory.path}/${this.#fileCount++}`;
    writeFileSync(path, block, { mode: 0o600 });
    return path;
  }

  async #makeDirectory(): Promise<SpoolDirectory> {
    clearSpool(this.#dataDir, "changes");
    process.once("exit", this[Symbol.dispose]);
    const { parent, prefix } = await chooseSpool(
      { dataDir: this.#dataDir, bytes: this.#bounds.diskBytes / 4 },
      "changes",
    );
    return { path: mkdtempSync(`${parent}/${prefix}`), checkRoom: roomCheckOf(parent) };
  }
}
