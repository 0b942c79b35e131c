import { Database, SQLiteError, type Statement } from "bun:sqlite";
import { rmSync } from "node:fs";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { memoryShare } from "../memory-limit.ts";

/**
 * SQLite's cache size in KiB, for small and for large values. A million small rows fit. Beyond that, each row that arrives
 * out of order reads and writes a page. The cache shrinks with a low memory limit.
 */
const cacheKib = { small: 64 * 1024, large: 16 * 1024 };

/** A sorted map of JSON values or bytes that spills into a file without a name. Its methods throw IO_ERROR. */
export class ScratchMap<Value> {
  readonly #database = new Database(":memory:");
  readonly #directory: string | undefined;
  readonly #insert: Statement;

  /**
   * Without a `directory`, and on macOS, SQLite chooses a temporary one when its cache is full. Large values are kept
   * apart from the keys, so that a search does not read them.
   */
  constructor(directory?: string, values: "small" | "large" = "small") {
    // Apple's SQLite refuses to use a database that was unlinked while it is open, except for its own temporary ones.
    this.#directory = process.platform === "darwin" ? undefined : directory;
    const path = this.#directory === undefined ? "" : `${this.#directory}/scratch-${crypto.randomUUID()}`;
    this.#run("PRAGMA temp_store=FILE");
    this.#run("ATTACH ? AS scratch", path);
    // Bun ignores `journal_mode=OFF`. As root, SQLite calls fchown for a journal file, which a seccomp filter may punish.
    for (const pragma of [
      "journal_mode=MEMORY",
      "synchronous=OFF",
      `cache_size=-${memoryShare(cacheKib[values])}`,
    ])
      this.#run(`PRAGMA scratch.${pragma}`);
    this.#run("BEGIN");
    this.#run(
      `CREATE TABLE scratch.map (key BLOB PRIMARY KEY, value) ${values === "small" ? "WITHOUT ROWID" : ""}`,
    );
    if (path !== "") rmSync(path);
    this.#insert = this.#database.query("INSERT OR REPLACE INTO map VALUES (?, ?)");
  }

  set(key: Bytes, value: Value): void {
    try {
      this.#insert.run(key, value instanceof Uint8Array ? value : JSON.stringify(value));
    } catch (error) {
      throw this.#failure(error);
    }
  }

  delete(key: Bytes): void {
    this.#run("DELETE FROM map WHERE key = ?", key);
  }

  *[Symbol.iterator](): Generator<readonly [Bytes, Value]> {
    const rows = this.#database.prepare<{ key: Bytes; value: Bytes | string }, []>(
      "SELECT * FROM map ORDER BY key",
    );
    try {
      for (const { key, value } of rows.iterate())
        yield [key, (typeof value === "string" ? JSON.parse(value) : value) as Value];
    } catch (error) {
      throw this.#failure(error);
    } finally {
      rows.finalize();
    }
  }

  close(): void {
    this.#database.close();
  }

  #run(sql: string, ...values: (Bytes | string)[]): void {
    try {
      this.#database.query(sql).all(...values);
    } catch (error) {
      throw this.#failure(error);
    }
  }

  #failure(cause: unknown): unknown {
    if (!(cause instanceof SQLiteError)) return cause;
    const advice =
      this.#directory === undefined
        ? "set TMPDIR to a directory with space"
        : `free space in "${this.#directory}"`;
    return new KvraftError("IO_ERROR", `Cannot sort in a temporary file: ${cause.message}; ${advice}`, {
      cause,
    });
  }
}
