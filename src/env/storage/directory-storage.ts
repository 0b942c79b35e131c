import { statSync } from "node:fs";
import { open, readFile, rename, rm, stat } from "node:fs/promises";
import { promisify } from "node:util";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { BunDisk } from "../disk/bun-disk.ts";
import { beginFlushDriveCache } from "../disk/drive-cache.ts";
import { codeOf } from "../error-code.ts";
import { publishBackup } from "../tables/sqlite-backup.ts";
import { namesOfDirectory } from "./directory-names.ts";
import { type FileParts, type NewFileParts, partsOf } from "./file-parts.ts";
import { type BackupStorage, checkFree, type FilePage, type FileStart, type StoredFile } from "./storage.ts";

const pageFiles = 1000;
const flushDriveCache = promisify(beginFlushDriveCache);
const partBytes = 256 * 1024;
/** A call that takes longer is taken to hang, as on a mount whose server is gone. */
const callMsMax = 120_000;

/** A directory that hangs holds up threads of the runtime, so a server must not use it in its own process. */
export class DirectoryStorage implements BackupStorage {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  addressOf(name: string): string {
    return `${this.directory.replace(/\/+$/, "")}/${name}`;
  }

  async list(prefix = "", isWanted = (_name: string): boolean => true): Promise<StoredFile[]> {
    const names: string[] = [];
    for await (const some of this.#names(prefix))
      for (const name of some) if (isWanted(name)) names.push(name);
    const files: StoredFile[] = [];
    for (let at = 0; at < names.length; at += pageFiles)
      files.push(...(await this.#filesOf(names.slice(at, at + pageFiles))));
    return files;
  }

  async listPage(prefix: string, after: string): Promise<FilePage> {
    let names: string[] = [];
    for await (const some of this.#names(prefix)) {
      const end = names[pageFiles];
      const nearer = some.filter((name) => name > after && (end === undefined || name < end));
      if (nearer.length > 0)
        names = names
          .concat(nearer)
          .sort()
          .slice(0, pageFiles + 1);
    }
    const next = names.length > pageFiles ? names[pageFiles - 1] : undefined;
    return { files: await this.#filesOf(names.slice(0, pageFiles)), next };
  }

  async has(name: string): Promise<boolean> {
    const path = this.addressOf(name);
    return (await attempt(`look for "${path}"`, stat(path).catch(ifMissing))) !== undefined;
  }

  async put(path: string, name: string): Promise<number> {
    await checkFree(this, name);
    const { size } = statSync(path);
    publishBackup(path, this.addressOf(name));
    return size;
  }

  async write(name: string, content: Bytes | NewFileParts): Promise<number> {
    const { parts, length } = partsOf(content);
    const part = this.addressOf(`${name}.part`);
    const steps = async (): Promise<void> => {
      await writeDurably(part, parts);
      await rename(part, this.addressOf(name));
      await using directory = await open(this.directory);
      await directory.sync();
      await flushDriveCache(directory.fd);
    };
    await attempt(`write into "${this.directory}"`, steps()).catch((error: unknown) => {
      rm(part, { force: true }).catch(() => {});
      throw error;
    });
    return length;
  }

  read(name: string, wholeBytesMax: number): Promise<Bytes | FileParts | undefined> {
    const path = this.addressOf(name);
    const steps = async (): Promise<Bytes | FileParts> =>
      (await stat(path)).size > wholeBytesMax
        ? { [Symbol.asyncIterator]: () => readParts(path) }
        : readFile(path);
    return attempt(`read "${path}"`, steps().catch(ifMissing));
  }

  readStart(name: string, bytes: number): Promise<FileStart | undefined> {
    const path = this.addressOf(name);
    const steps = async (): Promise<FileStart | undefined> => {
      const status = await stat(path);
      // Opening a named pipe could wait for ever.
      if (!status.isFile()) return undefined;
      await using file = await open(path);
      const { buffer, bytesRead } = await file.read(new Uint8Array(bytes), 0, bytes, 0);
      return { bytes: buffer.subarray(0, bytesRead), total: status.size };
    };
    return attempt(`read "${path}"`, steps().catch(ifMissing));
  }

  withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T> {
    return use(this.addressOf(name));
  }

  remove(name: string): Promise<void> {
    const path = this.addressOf(name);
    return attempt(`remove "${path}"`, rm(path, { force: true }));
  }

  async *#names(prefix: string): AsyncGenerator<string[], undefined> {
    const batches = namesOfDirectory(this.directory);
    try {
      for (let batch = await inTime(batches.next()); !batch.done; batch = await inTime(batches.next()))
        yield batch.value.filter((name) => name.startsWith(prefix));
    } catch (cause) {
      const code = codeOf(cause) === "ENOENT" ? "NOT_FOUND" : "IO_ERROR";
      throw new KvraftError(code, `Cannot list the directory "${this.directory}": ${messageOf(cause)}`, {
        cause,
      });
    } finally {
      batches.return(undefined).catch(() => {});
    }
  }

  async #filesOf(names: readonly string[]): Promise<StoredFile[]> {
    const statuses = Promise.all(names.map((name) => stat(this.addressOf(name)).catch(ifMissing)));
    return (await attempt(`list the directory "${this.directory}"`, statuses)).flatMap((status, at) =>
      status?.isFile() ? [{ name: names[at]!, bytes: status.size }] : [],
    );
  }
}

/** Makes a private directory, unless there is one. */
export async function createStorageDirectory(directory: string): Promise<void> {
  const found = await attempt(
    `look for "${directory}"`,
    stat(directory).catch(() => undefined),
  );
  if (!found?.isDirectory()) new BunDisk().createFolder(directory, "private");
}

async function writeDurably(path: string, parts: NewFileParts["parts"]): Promise<void> {
  await using file = await open(path, "w", 0o600);
  for await (const part of parts)
    for (let at = 0; at < part.length;) at += (await file.write(part, at, part.length - at)).bytesWritten;
  await file.sync();
  await flushDriveCache(file.fd);
}

/** Opens the file for each part, because a reader may give up without closing the iterator. */
async function* readParts(path: string): AsyncGenerator<Bytes> {
  const readAt = async (at: number): Promise<Bytes> => {
    await using file = await open(path);
    const { buffer, bytesRead } = await file.read(new Uint8Array(partBytes), 0, partBytes, at);
    return buffer.subarray(0, bytesRead);
  };
  for (let at = 0; ;) {
    const part = await attempt(`read "${path}"`, readAt(at));
    if (part.length === 0) return;
    at += part.length;
    yield part;
  }
}

function ifMissing(error: unknown): undefined {
  if (codeOf(error) !== "ENOENT") throw error;
}

function attempt<T>(action: string, call: Promise<T>): Promise<T> {
  return inTime(call).catch((cause: unknown) => {
    const advice = "check the disk, its free space and the rights";
    throw new KvraftError("IO_ERROR", { action, problem: messageOf(cause), advice }, { cause });
  });
}

/** Rejects if a call of the file system does not end. */
export async function inTime<T>(call: Promise<T>): Promise<T> {
  const late = Promise.withResolvers<never>();
  using _ = setTimeout(() => late.reject(new Error(`no answer in ${callMsMax / 1000} s`)), callMsMax);
  return await Promise.race([call, late.promise]);
}
