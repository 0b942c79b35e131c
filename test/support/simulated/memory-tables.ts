import type { Disk, DiskFile } from "../../../src/env/disk/disk.ts";
import type { FoundBlock, TableBuilder, TableReader, Tables } from "../../../src/env/tables/tables.ts";
import { sqlitePageBytes } from "../../../src/env/tables/tables.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../src/lib/codec.ts";
import { ColdRead } from "../../../src/lib/cold-read.ts";
import { KvraftError } from "../../../src/lib/error.ts";

/** Stores blocks one after the other in the files of a Disk, so that a crash of the disk affects them. */
export class MemoryTables implements Tables {
  readonly #disk: Disk;
  /** Number of open tables, for tests that check it. */
  openCount = 0;
  blocksRead = 0;
  /** The reads that would have waited for the disk, apart from those that open a file. */
  blockedReads = 0;
  bytesRead = 0;
  readonly cold = { mayWait: true };
  /** Makes blocks cold: it gets the fetch of each block that was not fetched lately, and returns whether it will run it. */
  fetchLater: ((fetch: () => void) => boolean) | undefined;
  /** Stands for a bad device: it gets each block that is read, and returns other bytes or throws. */
  spoil: ((path: string, number: number, block: Bytes) => Bytes | undefined) | undefined;
  readonly #fetched = new Set<Bytes>();

  constructor(disk: Disk, fetchLater = undefined) {
    this.#disk = disk;
    this.fetchLater = fetchLater;
  }

  begin(path: string): TableBuilder {
    return new MemoryTableBuilder(this.#disk, path);
  }

  *salvage(path: string): Iterable<FoundBlock> {
    const reader = new ByteReader(this.#disk.read(path)!);
    try {
      for (let number = 0; reader.remaining > 0; number++) yield { number, bytes: reader.bytes() };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  open(path: string): TableReader {
    const bytes = this.#disk.read(path);
    if (bytes === undefined)
      throw new KvraftError("IO_ERROR", { action: `open run "${path}"`, problem: "it is missing" });
    const blocks = decodeBlocks(bytes, path);
    this.openCount++;
    let isOpen = true;
    let isOpening = true;
    queueMicrotask(() => {
      isOpening = false;
    });
    const read = (number: number) => {
      this.blocksRead++;
      assert(isOpen, "a table is read before it is closed");
      const block = blocks[number];
      if (block === undefined) throw damaged(path, `block ${number} is missing`);
      this.#checkWarm(block);
      if (!isOpening && this.fetchLater !== undefined && !this.#fetched.has(block)) this.blockedReads++;
      this.bytesRead += block.length;
      return (this.spoil?.(path, number, block) ?? block).slice();
    };
    return {
      block: read,
      blocks: (number, most, memoryFor) => {
        const count = this.fetchLater === undefined ? Math.max(1, Math.min(most, blocks.length - number)) : 1;
        const memory = memoryFor?.(count * sqlitePageBytes).fill(0xee);
        return Array.from({ length: count }, (_, at) => {
          const block = read(number + at);
          if (memory === undefined || block.length > sqlitePageBytes) return block;
          memory.set(block, at * sqlitePageBytes);
          return memory.subarray(at * sqlitePageBytes, at * sqlitePageBytes + block.length);
        });
      },
      close: () => {
        isOpen = false;
        this.openCount--;
      },
    };
  }

  #checkWarm(block: Bytes): void {
    if (this.cold.mayWait || this.fetchLater === undefined || this.#fetched.has(block)) return;
    const cold = new ColdRead();
    const fetch = () => {
      if (this.#fetched.size >= 32) this.#fetched.delete(this.#fetched.values().next().value);
      this.#fetched.add(block);
      cold.fetched();
    };
    if (this.fetchLater(fetch)) throw cold;
  }
}

class MemoryTableBuilder implements TableBuilder {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #file: DiskFile;
  #offset = 0;
  #isOver = false;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    disk.remove(path);
    this.#file = disk.open(path, "create");
  }

  /** Each block is one write, so that a crash can leave files of any length. */
  add(block: Bytes): void {
    assert(!this.#isOver, "blocks come before the end");
    const writer = new ByteWriter();
    writer.bytes(block);
    this.#file.write(this.#offset, writer.view());
    this.#offset += writer.length;
  }

  finish(): void {
    assert(!this.#isOver, "a file is completed once");
    this.#isOver = true;
    this.#file.sync();
  }

  abandon(): void {
    this.#isOver = true;
    try {
      this.#disk.remove(this.#path);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
  }
}

function decodeBlocks(bytes: Bytes, path: string): Bytes[] {
  const blocks: Bytes[] = [];
  try {
    const reader = new ByteReader(bytes);
    while (reader.remaining > 0) blocks.push(reader.bytes());
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw damaged(path, error.message);
  }
  return blocks;
}

function damaged(path: string, what: string): KvraftError {
  return new KvraftError("CORRUPTION", {
    action: `read run "${path}"`,
    problem: "the file is corrupt",
    damage: what,
  });
}
