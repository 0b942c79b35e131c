/**
 * A batch keeps its operations in one buffer:
 *
 *     batch     = operation*
 *     operation = 1 key:bytes value:bytes (a put) | 0 key:bytes (a deletion)
 *
 * Example: a put of "k" with the value "hi", and then a deletion of "k": `01 01 6B 02 68 69  00 01 6B`.
 */
import type { Bytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";

/** Receives the operations of a batch. Keys and values are valid until the batch changes, and must not be changed. */
export interface BatchHandler {
  put(key: Bytes, value: Bytes): void;
  delete(key: Bytes): void;
}

const [deleteKind, putKind] = [0, 1];
const utf8Write = Buffer.prototype.utf8Write;

/**
 * Operations that a store applies together, in order, with one sequence number. The batch copies keys and values, so the
 * caller may use their memory again at once. Strings are stored as UTF-8. A key or value that is neither a string nor a
 * Uint8Array throws INVALID_ARGUMENT, and leaves the batch unchanged.
 */
export class WriteBatch {
  readonly #writer = new ByteWriter();
  #count = 0;

  /** Rebuilds a batch from the result of `encoded()`. The batch copies `bytes`. Throws DecodeError if they are malformed. */
  static decode(bytes: Bytes): WriteBatch {
    const batch = new WriteBatch();
    readOperations(bytes, batch);
    return batch;
  }

  /** Number of operations. */
  get count(): number {
    return this.#count;
  }

  /** Size of the encoded batch in bytes: all keys and values, plus a few bytes per operation. */
  get approximateSize(): number {
    return this.#writer.length;
  }

  put(key: Bytes | string, value: Bytes | string): this {
    checkType(key, "key");
    checkType(value, "value");
    return this.#addOperation(key, value);
  }

  delete(key: Bytes | string): this {
    checkType(key, "key");
    return this.#addOperation(key, undefined);
  }

  clear(): void {
    this.#writer.clear();
    this.#count = 0;
  }

  /** Adds the operations of `other` after those of this batch. A batch may be appended to itself. */
  append(other: WriteBatch): void {
    this.#writer.raw(other.encoded());
    this.#count += other.#count;
  }

  /** Passes each operation to the handler, in order. */
  iterate(handler: BatchHandler): void {
    readOperations(this.encoded(), handler);
  }

  /** Returns the bytes of the batch without a copy. They are valid until the batch changes, and must not be changed. */
  encoded(): Bytes {
    return this.#writer.view();
  }

  #addOperation(key: Bytes | string, value: Bytes | string | undefined): this {
    const { length } = this.#writer;
    try {
      this.#writer.u8(value === undefined ? deleteKind : putKind);
      this.#add(key);
      if (value !== undefined) this.#add(value);
    } catch (error) {
      // Roll back the partly written operation. Copying can fail when memory runs out or the caller's buffer is detached.
      this.#writer.shorten(length);
      throw error;
    }
    this.#count++;
    return this;
  }

  #add(content: Bytes | string): void {
    const writer = this.#writer;
    if (typeof content !== "string") return writer.bytes(content);
    const length = Buffer.byteLength(content);
    writer.varint(length);
    const at = writer.skip(length);
    utf8Write.call(writer.memory as Buffer, content, at, length);
  }
}

function checkType(content: unknown, name: string): void {
  if (typeof content === "string" || content instanceof Uint8Array) return;
  const found = content === null || content === undefined ? String(content) : `of the type ${typeof content}`;
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot use the ${name}: it is ${found}, and must be a string or a Uint8Array`,
  );
}

function readOperations(bytes: Bytes, handler: BatchHandler): void {
  const reader = new ByteReader(bytes);
  while (reader.remaining > 0) {
    const kind = reader.u8();
    if (kind === putKind) handler.put(reader.bytes(), reader.bytes());
    else if (kind === deleteKind) handler.delete(reader.bytes());
    else throw new DecodeError(`a batch has an operation of the unknown kind ${kind}`);
  }
}
