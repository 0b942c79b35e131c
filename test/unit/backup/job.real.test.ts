/** What an automatic backup makes in a real directory. */
import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { FileHeads } from "../../../src/backup/file-heads.ts";
import { runBackup } from "../../../src/backup/schedule/backup-job.ts";
import { jobStorageOf } from "../../../src/backup/schedule/job-storage.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { encodeRecord } from "../../../src/leveldb/record.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { cleanUp, origin, stateOf, temporaryDirectory, userRow } from "../../support/state/directories.ts";

afterAll(cleanUp);

const [nowMs, hourMs] = [Date.UTC(2031, 2, 4), 3_600_000];
const nameOf = (revision: number, hoursAgo: number, clusterId = origin.clusterId) =>
  formatBackupName({ clusterId, revision, timeMs: nowMs - hoursAgo * hourMs });
const made = nameOf(100, 0);

/** Backs up revision 100 into a directory with these files. `meanwhile` runs after the job has listed them. */
async function backUp(names: string[], meanwhile = (_directory: string) => {}, writer = undefined) {
  const to = temporaryDirectory();
  for (const name of names) writeFileSync(`${to}/${name}`, "");
  const rows = stateOf([userRow("a", "1", 100)]);
  const source = {
    ...{ ...origin, revision: 100, timeMs: nowMs, bytes: 100, rowCount: rows.length },
    async *[Symbol.asyncIterator]() {
      meanwhile(to);
      for (const row of rows) {
        const [writer, record] = [
          new ByteWriter(),
          encodeRecord({ ...row, isTombstone: false, isComplete: true }),
        ];
        for (const number of [row.modified, row.key.length, record.length]) writer.varint(number);
        writer.raw(row.key);
        writer.raw(record);
        yield writer.copy();
      }
    },
  };
  const setup = {
    settings: { to },
    secretKeys: [],
    spool: { dataDir: temporaryDirectory(), bytes: 100 },
    version: "1",
  };
  const host = { openStorage: jobStorageOf(setup, () => {}), openSnapshot: async () => source, moved() {} };
  const order = { cluster: { clusterId: origin.clusterId }, writer };
  const result = await runBackup(setup, order, host).catch((error) => error);
  return { result, to, left: new Set(readdirSync(to)) };
}

test("only the leftovers of this cluster are removed", async () => {
  const leftovers = (name: string) =>
    [".unverified", ".unverified.part", ".0a1b2c3d.unverified"].map((end) => name + end);
  const kept = [nameOf(1, 2), ...leftovers(nameOf(1, 0, "00000000000000c2")), ...leftovers("friday.kvraft")];
  expect((await backUp([...kept, ...leftovers(nameOf(1, 2))])).left).toEqual(new Set([made, ...kept]));
});

test("a job whose name is taken meanwhile overwrites nothing", async () => {
  const { result, left } = await backUp([], (directory) => writeFileSync(`${directory}/${made}`, ""));
  expect([result.code, left]).toEqual(["EXISTS", new Set([made])]);
});

test("the first pages of a backup tell its writer, also the largest one, unless a byte of that has changed", async () => {
  const ids = (count) => Array(count).fill("f".repeat(16));
  const number = Number.MAX_SAFE_INTEGER;
  const writer = {
    ...{ id: "a".repeat(16), number, host: "h".repeat(205), earlier: ids(96), incarnation: "b".repeat(16) },
    ...{
      parents: ids(16).map((id) => `${id}/${id}`),
      atFork: { id: "c".repeat(16), number, earlier: ids(15) },
    },
  };
  const { result, to } = await backUp([], undefined, writer);
  const head = () => new FileHeads(async () => new DirectoryStorage(to)).read(made);
  expect(await head()).toMatchObject({ writer, revision: 100, timeMs: nowMs, checksum: result.checksum });
  const bytes = readFileSync(`${to}/${made}`);
  writeFileSync(`${to}/${made}`, bytes.with(bytes.indexOf(writer.id), 0x62));
  expect(await head()).toEqual({
    errorKind: "damaged",
    problem: "the record of which server wrote the backup is corrupt",
  });
});
