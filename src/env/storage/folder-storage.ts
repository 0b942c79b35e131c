import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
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

  async list(): Promise<StoredFile[]> {
    try {
      return readdirSync(this.folder).flatMap((name) => {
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
