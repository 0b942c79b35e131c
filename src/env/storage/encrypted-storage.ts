import { closeSync, fdatasyncSync, openSync, readSync, rmSync, statSync, writeFileSync } from "node:fs";
import type { Decrypter, Encrypter } from "age-encryption";
import { type Bytes, concatBytes, equalBytes, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { noteGarbage } from "../collector.ts";
import { Sha256 } from "../crypto/sha-256.ts";
import { flushDriveCache } from "../disk/drive-cache.ts";
import type { BackupKeys } from "./backup-keys.ts";
import { type FileParts, type NewFileParts, PartReader, partsOf } from "./file-parts.ts";
import { atProcessEnd } from "./process-end.ts";
import {
  type BackupStorage,
  checkFree,
  type FilePage,
  type FileStart,
  KeyMissing,
  type Moved,
  type StoredFile,
  unverifiedEnding,
  withCopy,
} from "./storage.ts";
import { inTemporaryDirectory } from "./temporary-directory.ts";

const magic = toUtf8("age-encryption.org/");
/** age encrypts in chunks of this size. A reader knows that a chunk is not the last one only from the byte behind it. */
const chunkBytes = 64 * 1024;
const headerBytesMax = 16 * 1024;
/** The file is synced each time it grows by this many bytes. One huge sync could stall a server on the same disk. */
const syncEveryBytes = 4 * 1024 * 1024;

type Stream = ReadableStream<Uint8Array>;

/**
 * Shows the plain content of a storage whose files may be encrypted, and encrypts new ones if there is a public key. Lists
 * show the stored sizes. A read rejects with KeyMissing, or with CORRUPTION if a byte has changed.
 */
export class EncryptedStorage implements BackupStorage {
  readonly directory: string | undefined;
  readonly #stored: BackupStorage;
  readonly #keys: BackupKeys;
  readonly #room: string | undefined;
  readonly #moved: Moved;
  #decrypter: Promise<Decrypter> | undefined;

  /** `room` takes the plain copies of large files. */
  constructor(stored: BackupStorage, keys: BackupKeys, room: string | undefined, moved: Moved) {
    this.directory = stored.directory;
    this.#stored = stored;
    this.#keys = keys;
    this.#room = room;
    this.#moved = moved;
  }

  addressOf(name: string): string {
    return this.#stored.addressOf(name);
  }

  list(prefix?: string, isWanted?: (name: string) => boolean): Promise<StoredFile[]> {
    return this.#stored.list(prefix, isWanted);
  }

  listPage(prefix: string, after: string): Promise<FilePage> {
    return this.#stored.listPage(prefix, after);
  }

  has(name: string): Promise<boolean> {
    return this.#stored.has(name);
  }

  remove(name: string): Promise<void> {
    return this.#stored.remove(name);
  }

  /** The encrypted file is decrypted once before it gets its name, which also proves that the keys open it. */
  async put(path: string, name: string): Promise<number> {
    const encrypter = await this.#newEncrypter();
    if (encrypter === undefined) return this.#stored.put(path, name);
    await checkFree(this, name);
    const beside = this.directory === undefined ? path : this.addressOf(name);
    const encrypted = `${beside}.${crypto.randomUUID().slice(0, 8)}${unverifiedEnding}`;
    const remove = () => rmSync(encrypted, { force: true });
    using _ = atProcessEnd(remove);
    try {
      const [sent, found] = [new Sha256(), new Sha256()];
      await save(await encrypter.encrypt(this.#streamOf(path, sent)), encrypted);
      for await (const chunk of this.#decrypted(name, this.#streamOf(encrypted))) found.update(chunk);
      if (found.digestHex() !== sent.digestHex()) throw this.#damaged(name);
      return await this.#stored.put(encrypted, name);
    } finally {
      remove();
    }
  }

  async write(name: string, content: Bytes | NewFileParts): Promise<number> {
    const encrypter = await this.#newEncrypter();
    if (encrypter === undefined) return this.#stored.write(name, content);
    const { parts, length } = partsOf(content);
    const encrypted = await encrypter.encrypt(streamFrom(new PartReader(parts)));
    return this.#stored.write(name, { parts: encrypted, length: encrypted.size(length) });
  }

  withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T> {
    return this.#stored.withFile(name, async (path) => {
      if (!isEncryptedFile(path)) return use(path);
      const useCopy = async (directory: string): Promise<T> => {
        const copy = `${directory}/backup`;
        await save(this.#decrypted(name, this.#streamOf(path)), copy, "temporary");
        return withCopy(copy, this.addressOf(name), use);
      };
      return inTemporaryDirectory(useCopy, undefined, this.#room);
    });
  }

  async read(name: string, wholeBytesMax: number): Promise<Bytes | FileParts | undefined> {
    const content = await this.#stored.read(name, wholeBytesMax);
    if (content === undefined) return undefined;
    if (!(content instanceof Uint8Array))
      return { [Symbol.asyncIterator]: () => this.#plainParts(name, content) };
    if (!isEncrypted(content)) return content;
    return concatBytes(await Array.fromAsync(this.#decrypted(name, streamWith(content, true))));
  }

  async readStart(name: string, bytes: number): Promise<FileStart | undefined> {
    const start = await this.#stored.readStart(
      name,
      Math.ceil(bytes / chunkBytes) * chunkBytes + headerBytesMax,
    );
    if (start === undefined || !isEncrypted(start.bytes)) return start;
    // The library would wait for the rest of such a header.
    if (!Buffer.from(start.bytes.subarray(0, headerBytesMax / 2)).includes("\n--- "))
      throw this.#damaged(name);
    try {
      const plain = await this.#decrypt(streamWith(start.bytes, start.bytes.length >= start.total));
      const [total, chunks] = [plain.size(start.total), [] as Bytes[]];
      for await (const chunk of plain) if (chunks.push(chunk) * chunkBytes >= bytes) break;
      return { bytes: concatBytes(chunks), total };
    } catch (error) {
      throw this.#failure(name, error);
    }
  }

  async #newEncrypter(): Promise<Encrypter | undefined> {
    const { publicKey } = this.#keys;
    if (publicKey === undefined) return undefined;
    const encrypter = new (await import("age-encryption")).Encrypter();
    encrypter.addRecipient(publicKey);
    return encrypter;
  }

  async #decrypt(encrypted: Stream): Promise<Stream & { size(encryptedBytes: number): number }> {
    this.#decrypter ??= import("age-encryption").then((age) => {
      const decrypter = new age.Decrypter();
      for (const key of this.#keys.secretKeys) decrypter.addIdentity(key);
      return decrypter;
    });
    return (await this.#decrypter).decrypt(encrypted);
  }

  async *#decrypted(name: string, encrypted: Stream): AsyncGenerator<Bytes> {
    try {
      yield* await this.#decrypt(encrypted);
    } catch (error) {
      throw this.#failure(name, error);
    }
  }

  async *#plainParts(name: string, stored: FileParts): AsyncGenerator<Bytes> {
    const reader = new PartReader(stored);
    if (isEncrypted(await reader.peek(magic.length))) yield* this.#decrypted(name, streamFrom(reader));
    else yield* reader.rest();
  }

  /** Reads a local file as it is asked for, and reports the progress. */
  #streamOf(path: string, hash?: Sha256): Stream {
    const total = statSync(path).size;
    let done = 0;
    return new ReadableStream({
      pull: async (controller) => {
        const chunk = readAt(path, done, 16 * chunkBytes);
        if (chunk.length === 0) return controller.close();
        hash?.update(chunk);
        noteGarbage(chunk.length);
        controller.enqueue(chunk);
        done += chunk.length;
        this.#moved({ done, total });
        // Signals and messages are handled only between iterations.
        if (done < total) await new Promise(setImmediate);
      },
    });
  }

  #failure(name: string, error: unknown): KvraftError {
    if (error instanceof KvraftError) return error;
    // The library's errors have no codes.
    if (!messageOf(error).startsWith("no identity matched")) return this.#damaged(name);
    const hasKeys = this.#keys.secretKeys.length > 0;
    return new KeyMissing("CONFIG", {
      action: `read "${this.addressOf(name)}"`,
      problem: hasKeys
        ? "it is encrypted with another key, or its first bytes are corrupt"
        : "it is encrypted",
      advice:
        `name ${hasKeys ? "a file that has its key" : "its key file"} by --backup-key, ` +
        "or for a server by backup.keyFile",
    });
  }

  #damaged(name: string): KvraftError {
    return new KvraftError("CORRUPTION", {
      action: `decrypt "${this.addressOf(name)}"`,
      problem: "it was changed or cut short",
      advice: "use another copy of it, or an older backup",
    });
  }
}

function isEncrypted(start: Bytes): boolean {
  return equalBytes(start.subarray(0, magic.length), magic);
}

function isEncryptedFile(path: string): boolean {
  try {
    return statSync(path).isFile() && isEncrypted(readAt(path, 0, magic.length));
  } catch {
    // Treat an unreadable file as plain. The code that opens it reports the error.
    return false;
  }
}

/** The library transforms each piece of a stream at once, and each of its stages holds one, so the pieces are small. */
function streamFrom(reader: PartReader): Stream {
  return new ReadableStream({
    async pull(controller) {
      const piece = await reader.take(chunkBytes);
      if (piece.length > 0) controller.enqueue(piece);
      else controller.close();
    },
  });
}

function streamWith(bytes: Bytes, isAll: boolean): Stream {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(bytes);
      if (isAll) controller.close();
    },
  });
}

/** It opens the file for each read, because the library cancels no stream that it gives up. */
function readAt(path: string, at: number, bytes: number): Bytes {
  const buffer = new Uint8Array(bytes);
  try {
    using opened = new DisposableStack();
    const descriptor = opened.adopt(openSync(path, "r"), closeSync);
    return buffer.subarray(0, readSync(descriptor, buffer, 0, bytes, at));
  } catch (cause) {
    throw new KvraftError("IO_ERROR", `Cannot read "${path}": ${messageOf(cause)}`, { cause });
  }
}

async function save(chunks: AsyncIterable<Bytes>, path: string, life?: "temporary"): Promise<void> {
  try {
    using opened = new DisposableStack();
    const descriptor = opened.adopt(openSync(path, "wx", 0o600), closeSync);
    let unsyncedBytes = 0;
    for await (const chunk of chunks) {
      writeFileSync(descriptor, chunk);
      unsyncedBytes += chunk.length;
      if (life === "temporary" || unsyncedBytes < syncEveryBytes) continue;
      fdatasyncSync(descriptor);
      unsyncedBytes = 0;
    }
    if (life === "temporary") return;
    fdatasyncSync(descriptor);
    flushDriveCache(descriptor);
  } catch (cause) {
    if (cause instanceof KvraftError) throw cause;
    const advice =
      life === "temporary"
        ? "set TMPDIR to a directory with space for it"
        : "check the disk and its free space";
    throw new KvraftError(
      "IO_ERROR",
      { action: `write "${path}"`, problem: messageOf(cause), advice },
      { cause },
    );
  }
}
