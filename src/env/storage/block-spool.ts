import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Bytes } from "../../lib/bytes.ts";
import { roomCheckOf } from "../spool.ts";
import { chooseSpool, clearSpool } from "../spool-folder.ts";

export interface SpoolBounds {
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

const defaultBounds: SpoolBounds = { memoryBytes: 16 * 1024 * 1024, diskBytes: 4 * 1024 * 1024 * 1024 };
/** A block counts as at least this much, which bounds their number. */
const blockBytesMin = 4096;

/** A block in memory, or the path of its file. */
type Block = { readonly content: Bytes | string; readonly bytes: number };

interface SpoolFolder {
  readonly path: string;
  readonly checkRoom: (bytes: number) => void;
}

/**
 * Keeps numbered lists of blocks until they are sent: in memory, and beyond that in files that take at most half of the
 * free space. It refuses no block, so its user must stop while there is no room.
 */
export class BlockSpool implements Disposable {
  readonly #dataDir: string;
  readonly #bounds: SpoolBounds;
  readonly #lists = new Map<number, Block[]>();
  readonly #used = { memoryBytes: 0, diskBytes: 0 };
  #folder: Promise<SpoolFolder> | undefined;
  #fileCount = 0;
  /** Whether the last block that should have gone to the disk has stayed in memory. */
  #isFull = false;

  constructor(dataDir: string, bounds: SpoolBounds = defaultBounds) {
    this.#dataDir = dataDir;
    this.#bounds = bounds;
  }

  get hasRoom(): boolean {
    return !this.#isFull || this.#used.memoryBytes < this.#bounds.memoryBytes;
  }

  async add(list: number, block: Bytes): Promise<void> {
    const bytes = Math.max(blockBytesMin, block.length);
    const isOver = this.#used.memoryBytes + bytes > this.#bounds.memoryBytes;
    const path = isOver ? await this.#write(block, bytes).catch(() => undefined) : undefined;
    this.#isFull = isOver && path === undefined;
    this.#used[path === undefined ? "memoryBytes" : "diskBytes"] += bytes;
    const blocks = this.#lists.get(list) ?? [];
    blocks.push({ content: path ?? block, bytes });
    this.#lists.set(list, blocks);
  }

  read(list: number): Bytes[] {
    const blocks = this.#lists.get(list) ?? [];
    return blocks.map(({ content }) => (typeof content === "string" ? readFileSync(content) : content));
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
    if (this.#folder !== undefined) clearSpool(this.#dataDir, "changes");
    this.#folder = undefined;
  };

  async #write(block: Bytes, bytes: number): Promise<string | undefined> {
    if (this.#used.diskBytes + bytes > this.#bounds.diskBytes) return undefined;
    this.#folder ??= this.#makeFolder();
    const folder = await this.#folder;
    folder.checkRoom(bytes);
    const path = `${folder.path}/${this.#fileCount++}`;
    writeFileSync(path, block, { mode: 0o600 });
    return path;
  }

  async #makeFolder(): Promise<SpoolFolder> {
    clearSpool(this.#dataDir, "changes");
    process.once("exit", this[Symbol.dispose]);
    const { parent, prefix } = await chooseSpool(
      { dataDir: this.#dataDir, bytes: this.#bounds.diskBytes / 4 },
      "changes",
    );
    return { path: mkdtempSync(`${parent}/${prefix}`), checkRoom: roomCheckOf(parent) };
  }
}
