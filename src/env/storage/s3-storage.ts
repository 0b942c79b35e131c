import { appendFileSync } from "node:fs";
import type { S3Address } from "../../address/s3-address.ts";
import { type Bytes, concatBytes, emptyBytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";
import { AwsFailure } from "./aws-http.ts";
import { type FileParts, type NewFileParts, PartReader, partsOf } from "./file-parts.ts";
import type { StorageOptions } from "./open-storage.ts";
import type { S3Access } from "./s3-access.ts";
import { S3Bucket } from "./s3-bucket.ts";
import {
  hasObject,
  listObjects,
  objectParts,
  putNewObject,
  putObject,
  readPart,
  removeObject,
} from "./s3-objects.ts";
import {
  ArchivedFile,
  type BackupStorage,
  checkFree,
  type FilePage,
  type FileStart,
  type Moved,
  nameTaken,
  type StoredFile,
  withCopy,
} from "./storage.ts";
import { inTemporaryDirectory } from "./temporary-directory.ts";

const pageFiles = 1000;

export class S3Storage implements BackupStorage {
  readonly directory = undefined;
  readonly #bucket: S3Bucket;
  /** The prefix of all object keys. It is empty, or ends with a slash. */
  readonly #prefix: string;
  readonly #moved: Moved;
  readonly #room: string | undefined;
  /** What each new object is sent with. */
  readonly #headers: Readonly<Record<string, string>>;
  #progress = { done: 0, total: 0 };

  constructor({ bucket, key }: S3Address, access: S3Access, moved: Moved, { kmsKey, room }: StorageOptions) {
    this.#room = room;
    this.#headers = {
      "content-type": "application/octet-stream",
      ...(kmsKey !== undefined && {
        "x-amz-server-side-encryption": "aws:kms",
        "x-amz-server-side-encryption-aws-kms-key-id": kmsKey,
      }),
    };
    this.#bucket = new S3Bucket(bucket, access, () => moved(this.#progress));
    this.#prefix = key === "" || key.endsWith("/") ? key : `${key}/`;
    this.#moved = moved;
  }

  addressOf(name: string): string {
    return `s3://${this.#bucket.name}/${this.#prefix}${name}`;
  }

  list(prefix = "", isWanted?: (name: string) => boolean): Promise<StoredFile[]> {
    return this.#list(prefix, "", Infinity, isWanted).then(({ files }) => files);
  }

  listPage(prefix: string, after: string): Promise<FilePage> {
    return this.#list(prefix, after && this.#prefix + after, pageFiles);
  }

  has(name: string): Promise<boolean> {
    return hasObject(this.#bucket, this.#prefix + name).catch(this.#fail("look for", name));
  }

  /** Uploads the file, and reads it back. Only an object that is known to differ is removed. */
  async put(path: string, name: string): Promise<number> {
    await checkFree(this, name);
    const file = Bun.file(path);
    const sent = (bytes: number) => this.#advance(bytes, 2 * file.size);
    const read = (at: number, end: number): Promise<Bytes> => file.slice(at, end).bytes();
    const upload = { key: this.#prefix + name, size: file.size, read, headers: this.#headers, sent };
    const wasFree = await putNewObject(this.#bucket, upload).catch(this.#fail("write", name));
    const stays = ". The upload is complete and stays; check it with kvraft snapshot inspect";
    if (await this.#isEqual(name, file).catch(this.#fail("read back", name, stays))) return file.size;
    if (!wasFree) throw nameTaken(this.addressOf(name));
    const left = await this.remove(name).then(
      () => "",
      () => ". Remove the object, which kvraft could not do: it would count as a good backup",
    );
    return this.#fail("write", name, left)(new Error("what was read back differs from what was sent"));
  }

  async withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T> {
    const address = this.addressOf(name);
    // `has` asks a listing, which may lag.
    if (!(await this.has(name)) && (await this.readStart(name, 1)) === undefined)
      throw new KvraftError("NOT_FOUND", `Cannot read the backup "${address}": there is no such object`);
    return inTemporaryDirectory(
      async (directory) => {
        const path = `${directory}/backup`;
        try {
          for await (const { at, bytes, total } of objectParts(this.#bucket, this.#prefix + name)) {
            appendFileSync(path, bytes, { mode: 0o600 });
            this.#advance(at + bytes.length, total);
          }
        } catch (error) {
          if (error instanceof AwsFailure) this.#fail("read", name)(error);
          const text = `Cannot download "${address}": ${messageOf(error)}`;
          throw new KvraftError("IO_ERROR", `${text}; set TMPDIR to a directory with space for it`);
        }
        return withCopy(path, address, use);
      },
      undefined,
      this.#room,
    );
  }

  async write(name: string, content: Bytes | NewFileParts): Promise<number> {
    const { parts, length: size } = partsOf(content);
    const reader = new PartReader(parts);
    let buffer: Bytes = emptyBytes;
    const read = (at: number, end: number): Promise<Bytes> => {
      if (buffer.length < end - at) buffer = new Uint8Array(end - at);
      return reader.fill(buffer.subarray(0, end - at));
    };
    const upload = { key: this.#prefix + name, size, read, headers: this.#headers, sent: () => {} };
    await putObject(this.#bucket, upload).catch(this.#fail("write", name));
    return size;
  }

  read(name: string, wholeBytesMax: number): Promise<Bytes | FileParts | undefined> {
    const steps = async (): Promise<Bytes | FileParts> => {
      const parts: Bytes[] = [];
      for await (const { bytes, total } of objectParts(this.#bucket, this.#prefix + name, wholeBytesMax)) {
        if (total > wholeBytesMax) return { [Symbol.asyncIterator]: () => this.#parts(name, wholeBytesMax) };
        parts.push(bytes);
      }
      return concatBytes(parts);
    };
    return steps().catch(this.#unlessMissing(name));
  }

  readStart(name: string, bytes: number): Promise<FileStart | undefined> {
    return readPart(this.#bucket, this.#prefix + name, 0, bytes).catch(this.#unlessMissing(name));
  }

  remove(name: string): Promise<void> {
    return removeObject(this.#bucket, this.#prefix + name).catch(this.#fail("remove", name));
  }

  async #list(
    prefix: string,
    after: string,
    enough: number,
    isWanted = (_name: string): boolean => true,
  ): Promise<FilePage> {
    const keeps = (key: string): boolean => key !== this.#prefix && isWanted(key.slice(this.#prefix.length));
    const { sizes, isWhole } = await listObjects(
      this.#bucket,
      this.#prefix + prefix,
      after,
      enough,
      keeps,
    ).catch(this.#fail("list", ""));
    const files = [...sizes].map(([key, bytes]) => ({ name: key.slice(this.#prefix.length), bytes }));
    return { files, next: isWhole ? undefined : files.at(-1)?.name };
  }

  async *#parts(name: string, partBytes: number): AsyncGenerator<Bytes> {
    try {
      for await (const { bytes } of objectParts(this.#bucket, this.#prefix + name, partBytes)) yield bytes;
    } catch (error) {
      this.#fail("read", name)(error);
    }
  }

  #unlessMissing(name: string): (error: unknown) => undefined {
    return (error) => (codeOf(error) === "NoSuchKey" ? undefined : this.#fail("read", name)(error));
  }

  async #isEqual(name: string, file: Blob): Promise<boolean> {
    for await (const { at, bytes, total } of objectParts(this.#bucket, this.#prefix + name)) {
      const end = at + bytes.length;
      if (total !== file.size || Buffer.compare(bytes, await file.slice(at, end).bytes()) !== 0) return false;
      this.#advance(total + end, 2 * total);
    }
    return true;
  }

  #advance(done: number, total: number): void {
    this.#progress = { done, total };
    this.#moved(this.#progress);
  }

  #fail(verb: string, name: string, more = ""): (error: unknown) => never {
    return (error) => {
      throw new (codeOf(error) === "InvalidObjectState" ? ArchivedFile : KvraftError)(
        "IO_ERROR",
        `Cannot ${verb} "${this.addressOf(name)}" ${this.#bucket.explain(error)}${more}`,
      );
    };
  }
}
