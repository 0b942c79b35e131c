/** The content of a file that is too large to be held in memory. */
import { type Bytes, concatBytes, emptyBytes } from "../../lib/bytes.ts";

/** The parts of a file, in their order. Each iteration reads the file from its beginning. */
export type FileParts = AsyncIterable<Bytes>;

/** The parts of a new file, which can be iterated once, and the sum of their sizes. */
export interface NewFileParts {
  readonly parts: Iterable<Bytes> | AsyncIterable<Bytes>;
  readonly length: number;
}

export function partsOf(content: Bytes | NewFileParts): NewFileParts {
  return content instanceof Uint8Array ? { parts: [content], length: content.length } : content;
}

/** Reads parts of any sizes in pieces of the sizes that the caller needs. */
export class PartReader {
  readonly #parts: AsyncIterator<Bytes, undefined>;
  #rest: Bytes = emptyBytes;

  constructor(parts: NewFileParts["parts"]) {
    this.#parts = (async function* (): AsyncGenerator<Bytes, undefined> {
      yield* parts;
    })();
  }

  /** Returns the next `count` bytes without consuming them, or fewer at the end of the file. */
  async peek(count: number): Promise<Bytes> {
    const held = [this.#rest];
    for (let bytes = this.#rest.length; bytes < count;) {
      const { done, value } = await this.#parts.next();
      if (done) break;
      held.push(value);
      bytes += value.length;
    }
    if (held.length > 1) this.#rest = concatBytes(held);
    return this.#rest.subarray(0, count);
  }

  /** Returns the next `count` bytes, or fewer at the end of the file. */
  async take(count: number): Promise<Bytes> {
    const taken = await this.peek(count);
    this.#rest = this.#rest.subarray(taken.length);
    return taken;
  }

  /** Fills `buffer` with the next bytes, and returns the filled part. A large piece is thus never in memory twice. */
  async fill(buffer: Bytes): Promise<Bytes> {
    let at = 0;
    while (at < buffer.length && (await this.peek(1)).length > 0) {
      const piece = await this.take(Math.min(this.#rest.length, buffer.length - at));
      buffer.set(piece, at);
      at += piece.length;
    }
    return buffer.subarray(0, at);
  }

  /** Yields all bytes that are not consumed yet. */
  async *rest(): AsyncGenerator<Bytes> {
    while ((await this.peek(1)).length > 0) yield await this.take(this.#rest.length);
  }
}
