import * as fs from "node:fs";
import { dirname } from "node:path";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { codeOf } from "../../env/error-code.ts";
import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { Output } from "../context.ts";

/**
 * Creates a file atomically, without overwriting an existing one. Data goes to the temporary file `<path>.part<pid>`, and
 * `finish` makes it appear at `path`.
 */
export class NewFile implements Pick<Output, "send"> {
  readonly #path: string;
  readonly #partPath: string;
  readonly #descriptor: number;
  readonly #advice: string;
  #failure: KvraftError | undefined;
  #isClosed = false;

  /** Creates the temporary file. Throws a KvraftError if that fails, or with `advice` if `path` already exists. */
  constructor(path: string, mode = 0o600, advice = "choose another name") {
    this.#advice = advice;
    this.#path = path;
    this.#partPath = `${path}.part${process.pid}`;
    if (fs.lstatSync(path, { throwIfNoEntry: false }) !== undefined) throw this.#exists();
    this.#descriptor = this.#attempt(() => fs.openSync(this.#partPath, "wx", mode));
  }

  async send(data: Bytes): Promise<boolean> {
    // An interrupted export may call `send` after `close`. Do not write: the descriptor may now belong to another file.
    if (this.#isClosed) return false;
    try {
      for (let at = 0; at < data.length;) at += fs.writeSync(this.#descriptor, data, at);
      return true;
    } catch (error) {
      this.#failure = this.#failed(error);
      return false;
    }
  }

  /** Syncs the file to disk and gives it its final name. Throws a KvraftError on failure, or if an earlier `send` failed. */
  finish(): void {
    if (this.#failure !== undefined) throw this.#failure;
    this.#attempt(() => {
      fs.fsyncSync(this.#descriptor);
      this.#giveName();
      new BunDisk().syncFolder(dirname(this.#path));
    });
  }

  /**
   * Gives the temporary file its final name. Uses a hard link, because linking fails if the name exists, while a rename
   * would overwrite that file. Falls back to a rename on file systems without hard links.
   */
  #giveName(): void {
    try {
      fs.linkSync(this.#partPath, this.#path);
    } catch (error) {
      if (codeOf(error) === "EEXIST" || fs.existsSync(this.#path)) throw this.#exists();
      fs.renameSync(this.#partPath, this.#path);
    }
  }

  /** Closes the file and unlinks its temporary name. Always call this, whether or not `finish` was reached. */
  close(): void {
    this.#isClosed = true;
    fs.closeSync(this.#descriptor);
    fs.rmSync(this.#partPath, { force: true });
  }

  #attempt<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw error instanceof KvraftError ? error : this.#failed(error);
    }
  }

  #exists(): KvraftError {
    const text = `the file exists, and is not overwritten; ${this.#advice}`;
    return new KvraftError("EXISTS", `Cannot write ${JSON.stringify(this.#path)}: ${text}`);
  }

  #failed(error: unknown): KvraftError {
    const directory = dirname(this.#partPath);
    const isDirectoryMissing = codeOf(error) === "ENOENT" && !fs.existsSync(directory);
    const reason = isDirectoryMissing
      ? `there is no directory ${JSON.stringify(directory)}; make it first`
      : messageOf(error);
    const text = `Cannot write ${JSON.stringify(this.#path)}: ${reason}`;
    return new KvraftError(codeOf(error) === "ENOSPC" ? "NO_SPACE" : "IO_ERROR", text, { cause: error });
  }
}

export async function writeNewFile(path: string, text: string, mode: number): Promise<void> {
  const file = new NewFile(path, mode);
  try {
    await file.send(toUtf8(text));
    file.finish();
  } finally {
    file.close();
  }
}
