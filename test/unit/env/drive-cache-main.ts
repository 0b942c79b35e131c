/** Makes something durable in each way, in the directory that is its argument, and prints each outcome. */
import { appendFileSync } from "node:fs";
import { promisify } from "node:util";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { SqliteBackupWriter } from "../../../src/env/tables/sqlite-backup.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";

const directory = process.argv[2]!;
const disk = new BunDisk();
const file = disk.open(`${directory}/file`, "create");
const bytes = new Uint8Array(10);

const ways: Record<string, () => unknown> = {
  sync: () => file.sync(),
  beginSync: promisify((done) => file.beginSync(done)),
  writeDurably: promisify((done) => file.writeDurably(0, bytes, done)),
  syncFolder: () => disk.syncFolder(directory),
  beginSyncFolder: promisify((done) => disk.beginSyncFolder(directory, done)),
  table: () => new SqliteTables().begin(`${directory}/table`).finish(),
  backup: () => new SqliteBackupWriter(`${directory}/backup`).finish(new Map()),
  storage: () => new DirectoryStorage(directory).write("changes", bytes),
};
for (const [name, run] of Object.entries(ways)) {
  try {
    await run();
    console.log(`${name}: ok`);
  } catch (error) {
    console.log(`${name}: ${(error as Error).message}`);
  }
  if (process.env["FLUSH_LOG"]) appendFileSync(process.env["FLUSH_LOG"], `${name} has returned\n`);
}
