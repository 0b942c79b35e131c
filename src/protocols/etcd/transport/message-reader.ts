import { code, EtcdError } from "../../../etcd-format/errors.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import { ByteQueue } from "../../http1/byte-queue.ts";
import { readBigEndian } from "../../http2/frames.ts";

/** Each message has a flag for compression and a length before it. */
export const prefixBytes = 5;

export function prefixOf(length: number): Bytes {
  const prefix = new Uint8Array(prefixBytes);
  for (let at = 1; at < prefixBytes; at++) prefix[at] = length >>> (8 * (4 - at));
  return prefix;
}

/** Finds the messages of gRPC in the data of a stream. */
export class MessageReader {
  /** The flag of the last message. */
  compression = 0;
  readonly #lengthMax: number;
  /** Data that is exactly one message, as nearly all is. */
  #whole: Bytes | undefined;
  #queue: ByteQueue | undefined;

  constructor(lengthMax: number) {
    this.#lengthMax = lengthMax;
  }

  get heldBytes(): number {
    return (this.#whole?.length ?? 0) + (this.#queue?.heldBytes ?? 0);
  }

  /** The size of the message that `next` waits for, with its prefix. 0 if it is not known. */
  get awaitedBytes(): number {
    const queue = this.#queue;
    return queue === undefined || queue.length < prefixBytes ? 0 : prefixBytes + readBigEndian(queue.view, 1);
  }

  /**
   * Adds received bytes. Allocates ahead for at most `windowBytes` of a message, because the rest may have to wait for
   * memory.
   */
  push(bytes: Bytes, windowBytes = 0): void {
    if (
      this.heldBytes === 0 &&
      bytes.length >= prefixBytes &&
      bytes.length === prefixBytes + readBigEndian(bytes, 1)
    ) {
      this.#whole = bytes;
      return;
    }
    this.#queue ??= new ByteQueue();
    // A view would keep the whole chunk that it arrived in.
    this.#queue.push(
      this.#queue.length === 0 ? new Uint8Array(bytes) : bytes,
      Math.min(this.awaitedBytes, windowBytes),
    );
  }

  /** Returns undefined if no message is complete. Throws an EtcdError if the next one is too large. */
  next(): Bytes | undefined {
    const input = this.#whole ?? this.#queue?.view;
    if (input === undefined || input.length < prefixBytes) return undefined;
    const length = readBigEndian(input, 1);
    if (length > this.#lengthMax)
      throw new EtcdError(
        code.resourceExhausted,
        `grpc: received message larger than max (${length} vs. ${this.#lengthMax})`,
      );
    if (input.length < prefixBytes + length) return undefined;
    if (input === this.#whole) this.#whole = undefined;
    else this.#queue!.take(prefixBytes + length);
    this.compression = input[0]!;
    return new Uint8Array(input.buffer, input.byteOffset + prefixBytes, length);
  }
}
