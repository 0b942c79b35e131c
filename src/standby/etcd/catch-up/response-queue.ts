import type { DiskFile } from "../../../env/disk/disk.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../lib/codec.ts";
import { KvraftError } from "../../../lib/error.ts";
import { Queue } from "../../../lib/queue.ts";
import { freeScratchBytes, openScratchFile, type ScratchPlace } from "../scratch-files.ts";

/** The number of bytes that wait in memory at each end of the queue. */
const blockBytes = 8 * 1024 * 1024;
/** The size limit of a scratch file, because a file's space is freed only when all its blocks have been read. */
const fileBytesMax = 128 * 1024 * 1024;

interface Block {
  readonly file: DiskFile;
  readonly offset: number;
  readonly length: number;
}

/** The responses of a watch that wait for the standby. The middle of a long queue is in scratch files. */
export class ResponseQueue {
  length = 0;
  readonly #place: ScratchPlace;
  #head = new Queue<Bytes>();
  #blocks: Block[] = [];
  #tail = new Queue<Bytes>();
  #tailBytes = 0;

  constructor(place: ScratchPlace) {
    this.#place = place;
  }

  /**
   * Adds a response, and never drops it. Returns false if no more responses should follow, because the scratch files would
   * take over half of the free space, or cannot be written.
   */
  push(response: Bytes): boolean {
    const isRoomy = this.#tailBytes < blockBytes || this.#spill();
    this.#tail.push(response);
    this.#tailBytes += response.length;
    this.length++;
    return isRoomy;
  }

  /** Takes the oldest response. Throws a KvraftError if the disk fails. */
  shift(): Bytes {
    if (this.#head.length === 0 && this.#blocks.length > 0) this.#load();
    this.length--;
    if (this.#head.length > 0) return this.#head.shift();
    const response = this.#tail.shift();
    this.#tailBytes -= response.length;
    return response;
  }

  close(): void {
    for (const file of new Set(this.#blocks.map(({ file }) => file))) file.close();
    [this.#head, this.#blocks, this.#tail, this.#tailBytes, this.length] = [
      new Queue(),
      [],
      new Queue(),
      0,
      0,
    ];
  }

  #spill(): boolean {
    const bytes = this.#blocks.reduce((sum, { length }) => sum + length, this.#tailBytes);
    if (bytes + fileBytesMax > freeScratchBytes(this.#place)) return false;
    const writer = new ByteWriter(this.#tailBytes + 5 * this.#tail.length);
    const responses = Array.from({ length: this.#tail.length }, () => this.#tail.shift());
    for (const response of responses) writer.bytes(response);
    const last = this.#blocks.at(-1);
    const offset = last !== undefined && last.offset < fileBytesMax ? last.offset + last.length : 0;
    let file = offset > 0 ? last!.file : undefined;
    try {
      file ??= openScratchFile(this.#place);
      file.write(offset, writer.view());
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      if (offset === 0) file?.close();
      for (const response of responses) this.#tail.push(response);
      return false;
    }
    this.#blocks.push({ file, offset, length: writer.length });
    this.#tailBytes = 0;
    return true;
  }

  #load(): void {
    const { file, offset, length } = this.#blocks[0]!;
    for (const reader = new ByteReader(file.read(offset, length)); reader.remaining > 0;)
      this.#head.push(reader.bytes());
    this.#blocks.shift();
    if (this.#blocks[0]?.file !== file) file.close();
  }
}
