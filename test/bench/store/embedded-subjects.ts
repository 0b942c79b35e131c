/** The databases that embedded.ts compares, behind one interface. All have their default options. */
import { Database } from "bun:sqlite";
import { createRequire } from "node:module";
import type { KvraftLevel } from "../../../src/leveldb/embedded/kvraft-level.ts";

export interface Put {
  readonly type: "put";
  readonly key: Buffer;
  readonly value: Buffer;
}

/** A method may return a promise. */
export interface Subject {
  write(puts: Put[], sync: boolean): unknown;
  get(key: Buffer): unknown;
  getSync(key: Buffer): unknown;
  /** Reads all entries, in pages or one by one, and returns their number. */
  scan(inPages: boolean): number | Promise<number>;
  close(): unknown;
}

type Open = (directory: string, sync: boolean) => Subject | Promise<Subject>;

const load = createRequire(import.meta.url);

/** Each function loads only its own modules, so that the others do not count as its memory. */
export const subjects: Record<string, () => Open | Promise<Open>> = {
  KvraftLevel: async () =>
    levelOpener((await import("../../../src/leveldb/embedded/kvraft-level.ts")).KvraftLevel),
  "classic-level": () => levelOpener(load("classic-level").ClassicLevel),
  "kvraft/leveldb": directOpener,
  "bun:sqlite": () => openSqlite,
  lmdb: lmdbOpener,
};

export function isInstalled(name: string): boolean {
  try {
    return load.resolve(name) !== "";
  } catch {
    return false;
  }
}

function levelOpener(Level: typeof KvraftLevel): Open {
  return async (directory) => {
    const level = new Level<Buffer, Buffer>(directory, { keyEncoding: "buffer", valueEncoding: "buffer" });
    await level.open();
    return {
      write: (puts, sync) =>
        puts.length === 1 ? level.put(puts[0]!.key, puts[0]!.value, { sync }) : level.batch(puts, { sync }),
      get: (key) => level.get(key),
      getSync: (key) => level.getSync(key),
      async scan(inPages) {
        await using iterator = level.iterator();
        if (inPages) while ((await iterator.nextv(1000)).length > 0);
        else while ((await iterator.next()) !== undefined);
        return iterator.count;
      },
      close: () => level.close(),
    };
  };
}

async function directOpener(): Promise<Open> {
  const { LevelDB, WriteBatch } = await import("../../../src/leveldb/embedded/embedded-level-db.ts");
  return (directory) => {
    const database = LevelDB.open(directory, { createIfMissing: true });
    const batch = new WriteBatch();
    const get = (key: Buffer) => database.get(key);
    return {
      write(puts, sync) {
        batch.clear();
        for (const { key, value } of puts) batch.put(key, value);
        return database.writeAsync(batch, { sync });
      },
      get,
      getSync: get,
      scan() {
        using iterator = database.newIterator();
        let count = 0;
        for (iterator.seekToFirst(); iterator.valid(); iterator.next())
          if (iterator.key().length < iterator.value().length) count++;
        return count;
      },
      close: () => database.close(),
    };
  };
}

function openSqlite(directory: string, sync: boolean): Subject {
  const database = new Database(`${directory}/rows.sqlite`);
  database.run(`PRAGMA journal_mode=WAL; PRAGMA synchronous=${sync ? "FULL" : "NORMAL"}`);
  database.run("CREATE TABLE IF NOT EXISTS row (key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID");
  const insert = database.query("INSERT OR REPLACE INTO row VALUES (?, ?)");
  const select = database.query("SELECT value FROM row WHERE key = ?");
  const get = (key: Buffer) => select.get(key);
  return {
    write: database.transaction((puts: Put[]) => {
      for (const { key, value } of puts) insert.run(key, value);
    }),
    get,
    getSync: get,
    scan: () => countOf(database.query("SELECT key, value FROM row").iterate()),
    close: () => database.close(),
  };
}

function lmdbOpener(): Open {
  const { open } = load("lmdb");
  return (path, sync) => {
    const database = open({
      path,
      keyEncoding: "binary",
      encoding: "binary",
      noSync: !sync,
      overlappingSync: false,
    });
    const get = (key: Buffer) => database.get(key);
    return {
      write: (puts) =>
        database.transactionSync(() => {
          for (const { key, value } of puts) database.putSync(key, value);
        }),
      get,
      getSync: get,
      scan: () => countOf(database.getRange({ start: Buffer.of(0) })),
      close: () => database.close(),
    };
  };
}

function countOf(rows: Iterable<unknown>): number {
  let count = 0;
  for (const _ of rows) count++;
  return count;
}
