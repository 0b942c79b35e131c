import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { BunDisk } from "../disk/bun-disk.ts";
import { codeOf } from "../error-code.ts";
import { type BackupStorage, checkFree, type StoredFile } from "./storage.ts";

/** Its calls block, so a server must not make them in its own process. */
export class FolderStorage implements BackupStorage {
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
  }

  addressOf(name: string): string {
    return `${this.folder.replace(/\/+$/, "")}/${name}`;
  }

  async list(prefix = ""): Promise<StoredFile[]> {
    try {
      return readdirSync(this.folder).flatMap((name) => {
        if (!name.startsWith(prefix)) return [];
        const status = statSync(this.addressOf(name), { throwIfNoEntry: false });
        return status?.isFile() ? [{ name, bytes: status.size }] : [];
      });
    } catch (cause) {
      const code = codeOf(cause) === "ENOENT" ? "NOT_FOUND" : "IO_ERROR";
      throw new KvraftError(code, `Cannot list the folder "${this.folder}": ${messageOf(cause)}`, { cause });
    }
  }

  async has(name: string): Promise<boolean> {
    return existsSync(this.addressOf(name));
  }

  async put(path: string, name: string): Promise<void> {
    await checkFree(this, name);
    this.#publish(path, name);
  }

  async write(name: string, content: Bytes): Promise<void> {
    const part = this.addressOf(`${name}.part`);
    try {
      writeFileSync(part, content, { mode: 0o600, flush: true });
    } catch (cause) {
      await this.remove(`${name}.part`).catch(() => {});
      throw failure(`write into "${this.folder}"`, cause);
    }
    this.#publish(part, name);
  }

  read(name: string): Promise<Bytes | undefined> {
    const path = this.addressOf(name);
    return readFile(path).catch((cause: unknown) => {
      if (codeOf(cause) === "ENOENT") return undefined;
      throw failure(`read "${path}"`, cause);
    });
  }

  #publish(path: string, name: string): void {
    const disk = new BunDisk();
    disk.rename(path, this.addressOf(name));
    disk.syncFolder(this.folder);
  }

  withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T> {
    return use(this.addressOf(name));
  }

  async remove(name: string): Promise<void> {
    const path = this.addressOf(name);
    try {
      rmSync(path, { force: true });
    } catch (cause) {
      throw new KvraftError("IO_ERROR", `Cannot remove "${path}": ${messageOf(cause)}`, { cause });
    }
  }
}

function failure(action: string, cause: unknown): KvraftError {
  const advice = "check the disk, its free space and the rights";
  return new KvraftError("IO_ERROR", { action, problem: messageOf(cause), advice }, { cause });
}
