import { closeSync, openSync, statSync, writeFileSync } from "node:fs";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { S3Address } from "../../lib/s3-address.ts";
import { abridged } from "../../lib/text.ts";
import { codeOf } from "../error-code.ts";
import type { S3Access } from "./s3-access.ts";
import { checkFree, type Moved, type Shelf, type ShelvedFile } from "./shelf.ts";
import { inTemporaryFolder } from "./temporary-folder.ts";

/** A file travels in parts of this size, so that memory is bounded and each request can have a time limit. */
const partBytesMin = 8 * 1024 * 1024;
/** S3 allows 10,000 parts. */
const partsMax = 9_000;
const requestMsMax = 90_000;

const credentialsAdvice = "check the credentials";
const advice: Readonly<Record<string, string>> = {
  AccessDenied: "the credentials need the rights to list, read, write and delete there",
  InvalidAccessKeyId: credentialsAdvice,
  SignatureDoesNotMatch: credentialsAdvice,
  ExpiredToken: credentialsAdvice,
  NoSuchBucket: "make the bucket first",
};

export class S3Shelf implements Shelf {
  readonly folder = undefined;
  readonly #bucket: string;
  /** Empty, or it ends with a slash. */
  readonly #prefix: string;
  readonly #access: S3Access;
  readonly #client: Bun.S3Client;
  readonly #moved: Moved;

  constructor({ bucket, key }: S3Address, access: S3Access, moved: Moved) {
    this.#bucket = bucket;
    this.#prefix = key === "" || key.endsWith("/") ? key : `${key}/`;
    this.#access = access;
    this.#client = new Bun.S3Client({ ...access, bucket });
    this.#moved = moved;
  }

  addressOf(name: string): string {
    return `s3://${this.#bucket}/${this.#prefix}${name}`;
  }

  async list(): Promise<ShelvedFile[]> {
    const files: ShelvedFile[] = [];
    for (let token: string | undefined; ; ) {
      const options = { prefix: this.#prefix, delimiter: "/", ...(token && { continuationToken: token }) };
      const page = await this.#ask("list", "", () => this.#client.list(options));
      // The web page of a wrong endpoint would pass for an empty list.
      if (page.name === undefined) throw this.#failure("list", "", new Error("the answer is no list of S3"));
      for (const { key, size = 0 } of page.contents ?? [])
        if (key !== this.#prefix) files.push({ name: key.slice(this.#prefix.length), bytes: size });
      if (page.isTruncated !== true) return files;
      if (!page.nextContinuationToken || page.nextContinuationToken === token)
        throw this.#failure("list", "", new Error("the list does not go on"));
      token = page.nextContinuationToken;
      this.#moved({ done: 0, total: files.length });
    }
  }

  async has(name: string): Promise<boolean> {
    return (await this.#sizeOf(name)) !== undefined;
  }

  /** Uploads the file, and reads it back. */
  async put(path: string, name: string): Promise<void> {
    await checkFree(this, name);
    const total = statSync(path).size;
    const partSize = Math.max(partBytesMin, Math.ceil(total / partsMax));
    const local = Bun.file(path);
    // Not even `end(error)` may be called after a failure: Bun would complete the object with the parts so far.
    const writer = this.#client.file(this.#prefix + name).writer({ partSize, queueSize: 1 });
    for (let at = 0; at < total; at += partSize) {
      const part = await local.slice(at, at + partSize).bytes();
      await this.#ask("write", name, () => Promise.all([writer.write(part), writer.flush()]));
      this.#moved({ done: at + part.length, total: 2 * total });
    }
    await this.#ask("write", name, async () => writer.end());
    try {
      if (await this.#isEqual(name, local, total)) return;
      throw this.#failure("write", name, new Error("what was read back differs from what was sent"));
    } catch (error) {
      // A file that stays counts as a good backup.
      await this.remove(name).catch(() => {});
      throw error;
    }
  }

  async withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T> {
    const total = await this.#sizeOf(name);
    if (total === undefined)
      throw new KvraftError(
        "NOT_FOUND",
        `Cannot read the backup "${this.addressOf(name)}": there is no such object`,
      );
    return inTemporaryFolder(async (folder) => {
      const path = `${folder}/backup`;
      const descriptor = openSync(path, "wx", 0o600);
      try {
        for await (const { at, part } of this.#parts(name, total)) {
          writeFileSync(descriptor, part);
          this.#moved({ done: at + part.length, total });
        }
      } catch (error) {
        if (error instanceof KvraftError) throw error;
        const text = `Cannot download "${this.addressOf(name)}": ${messageOf(error)}`;
        throw new KvraftError("IO_ERROR", `${text}; set TMPDIR to a folder with room for it`);
      } finally {
        closeSync(descriptor);
      }
      return use(path).catch((error: unknown) => {
        if (!(error instanceof KvraftError)) throw error;
        throw new KvraftError(
          error.code,
          error.message.replaceAll(path, () => this.addressOf(name)),
        );
      });
    });
  }

  async remove(name: string): Promise<void> {
    await this.#ask("remove", name, () => this.#client.delete(this.#prefix + name));
  }

  async #isEqual(name: string, local: Blob, total: number): Promise<boolean> {
    if ((await this.#sizeOf(name)) !== total) return false;
    for await (const { at, part } of this.#parts(name, total)) {
      if (Buffer.compare(part, await local.slice(at, at + partBytesMin).bytes()) !== 0) return false;
      this.#moved({ done: total + at + part.length, total: 2 * total });
    }
    return true;
  }

  async *#parts(name: string, total: number): AsyncGenerator<{ at: number; part: Bytes }> {
    for (let at = 0; at < total; at += partBytesMin) {
      const slice = this.#client.file(this.#prefix + name).slice(at, Math.min(total, at + partBytesMin));
      yield { at, part: await this.#ask("read", name, () => slice.bytes()) };
    }
  }

  /** Asks by a list, because the answer to a HEAD request has no body that could say why it failed. */
  async #sizeOf(name: string): Promise<number | undefined> {
    const prefix = this.#prefix + name;
    const { contents } = await this.#ask("look for", name, () =>
      this.#client.list({ prefix, delimiter: "/" }),
    );
    const found = contents?.find(({ key }) => key === prefix);
    return found && (found.size ?? 0);
  }

  /** Bun cannot cancel a request, so one that takes too long is only given up. */
  async #ask<T>(verb: string, name: string, request: () => Promise<T>): Promise<T> {
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => late.reject(new Error(`no answer in ${requestMsMax / 1000} s`)),
      requestMsMax,
    );
    try {
      return await Promise.race([request(), late.promise]);
    } catch (error) {
      throw this.#failure(verb, name, error);
    } finally {
      clearTimeout(timer);
    }
  }

  #failure(verb: string, name: string, error: unknown): KvraftError {
    const { endpoint = "AWS", accessKeyId, secretAccessKey, sessionToken } = this.#access;
    const code = codeOf(error);
    // The text comes from the other side, which may quote the request.
    let text = messageOf(error).replace("an unexpected error has occurred", "").replace(/\.$/, "");
    for (const secret of [sessionToken, secretAccessKey, accessKeyId])
      if (secret) text = text.replaceAll(secret, "(hidden)");
    const cause = [code, abridged(text, 200)]
      .filter(Boolean)
      .join(": ")
      .replace(/\p{Cc}/gu, " ");
    const wayOut = advice[code ?? ""] ?? "check the endpoint, the region and the S3 server";
    return new KvraftError(
      "IO_ERROR",
      `Cannot ${verb} "${this.addressOf(name)}" at ${endpoint}: ${cause}; ${wayOut}`,
    );
  }
}
