import type { Bytes } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { checksumBytes } from "./block.ts";
import { BlockBuilder, type BlockSink } from "./block-builder.ts";
import { HeadsBuilder } from "./heads.ts";
import type { SectionName } from "./split.ts";
import type { TableLayout } from "./table-layout.ts";

/** Extents of about this size let a scan read ahead, also if every key has older versions. */
const extentBytes = 128 * 1024;

/** Builds the blocks of one section of a file, and its heads. */
export class SectionWriter {
  readonly builder: BlockBuilder;
  readonly heads: HeadsBuilder | undefined;
  /** Whether blocks are held back until they fill an extent. That costs a copy, which a lone section does not need. */
  takesTurns = false;
  readonly #sink: BlockSink;
  readonly #held = new ByteWriter();
  readonly #heldEnds: number[] = [];

  constructor(name: SectionName, layout: TableLayout, sink: BlockSink) {
    this.#sink = sink;
    this.builder = new BlockBuilder(layout, (block, end) => this.#add(block, end), name === "older");
    if (layout.keepsHeads === true) this.heads = new HeadsBuilder();
  }

  get waitingBytes(): number {
    return this.builder.waitingBytes + this.#held.length;
  }

  /** Hands the last blocks to the sink, and returns their index. */
  finish(): Bytes {
    const index = this.builder.finish();
    this.#release();
    return index;
  }

  #add(block: Bytes, end: number): void {
    if (this.takesTurns && end < extentBytes / 8 && this.#held.length < extentBytes) {
      this.#held.raw(block.subarray(0, end + checksumBytes));
      this.#heldEnds.push(this.#held.length);
      return;
    }
    this.#release();
    this.#sink(block, end);
  }

  #release(): void {
    let start = 0;
    for (const end of this.#heldEnds) {
      this.#sink(this.#held.memory.subarray(start, end), end - start - checksumBytes);
      start = end;
    }
    this.#heldEnds.length = 0;
    this.#held.clear();
  }
}
