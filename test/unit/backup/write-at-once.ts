import { SqliteBackupWriter } from "../../../src/env/tables/sqlite-backup.ts";

/**
 * Writes backups of given names, each at a given moment; prints what became of each. Arguments: directory, first moment,
 * rounds.
 */
const [directory, start, rounds] = process.argv.slice(2);
const told: string[] = [];
for (let round = 0; round < Number(rounds); round++) {
  while (Date.now() < Number(start) + round * 12);
  let writer: SqliteBackupWriter | undefined;
  try {
    writer = new SqliteBackupWriter(`${directory}/${round}`);
    writer.add({ key: Uint8Array.of(1), value: Uint8Array.of(2), created: 1, modified: 1, count: 1 });
    writer.finish(new Map([["made", 1]]));
    told.push("saved");
  } catch (error) {
    writer?.abandon();
    const { code, message } = error as { code?: string; message: string };
    told.push(code === "EXISTS" || code === "LOCKED" ? code : message);
  }
}
process.stdout.write(JSON.stringify(told));
