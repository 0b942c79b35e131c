/** What an automatic backup makes and removes in a real folder. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { runJob } from "../../../src/backup/schedule/backup-job.ts";
import { encodeRecord } from "../../../src/leveldb/record.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { cleanUp, origin, stateOf, temporaryFolder, userRow } from "./folders.ts";

afterAll(cleanUp);

const [nowMs, hourMs] = [Date.UTC(2031, 2, 4), 3_600_000];
const nameOf = (revision: number, hoursAgo: number, clusterId = origin.clusterId) =>
  formatBackupName({ clusterId, revision, timeMs: nowMs - hoursAgo * hourMs });
const made = nameOf(100, 0);

/** Backs up revision 100 into a folder with these files. `meanwhile` runs after the job has listed them. */
async function backUp(names: string[], keep: number, meanwhile = (_folder: string) => {}) {
  const to = temporaryFolder();
  for (const name of names) writeFileSync(`${to}/${name}`, "");
  const rows = stateOf([userRow("a", "1", 100)]);
  const source = {
    ...{ ...origin, revision: 100, bytes: 100, rowCount: rows.length },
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
  const job = {
    ...origin,
    settings: { to, keep, everyMs: hourMs },
    spool: { dataDir: temporaryFolder(), bytes: 100 },
    nowMs,
  };
  const result = await runJob(job, { open: async () => source, moved() {} }).catch((error) => error);
  return { result, left: new Set(readdirSync(to)) };
}

test("rotation removes no backup of a higher revision, however old it is", async () => {
  const higher = [nameOf(101, 9), nameOf(500, 8)];
  expect((await backUp([nameOf(99, 2), ...higher], 1)).left).toEqual(new Set([made, ...higher]));
});

test("rotation goes by revision, and among equal ones by time", async () => {
  const kept = [nameOf(60, 9), nameOf(50, 3)];
  expect((await backUp([...kept, nameOf(50, 4), nameOf(40, 2)], 3)).left).toEqual(new Set([made, ...kept]));
});

test("nothing is removed while there are fewer backups than are kept", async () => {
  expect((await backUp([nameOf(1, 4), nameOf(2, 3), nameOf(3, 2)], 5)).left.size).toBe(4);
});

test("only the backups and the leftovers of this cluster are removed", async () => {
  const forms = (name: string) => [name, `${name}.unverified`, `${name}.unverified.part`];
  const foreign = [...forms(nameOf(1, 0, "00000000000000c2")), ...forms("friday.kvraft")];
  expect((await backUp([...foreign, ...forms(nameOf(1, 2))], 1)).left).toEqual(new Set([made, ...foreign]));
});

test("a recent backup makes a new one needless, but one from the future does not", async () => {
  expect((await backUp([nameOf(1, 0.5)], 1)).result).toEqual({ name: nameOf(1, 0.5) });
  expect((await backUp([nameOf(1, -5)], 1)).result).toMatchObject({ name: made });
});

test("a job whose name is taken meanwhile overwrites and removes nothing", async () => {
  const { result, left } = await backUp([nameOf(1, 2)], 1, (folder) =>
    writeFileSync(`${folder}/${made}`, ""),
  );
  expect([result.code, left]).toEqual(["EXISTS", new Set([made, nameOf(1, 2)])]);
});

test("an old backup that cannot be removed gives a warning, and the new one counts", async () => {
  const old = nameOf(1, 2);
  const { result } = await backUp([old], 1, (folder) => {
    rmSync(`${folder}/${old}`);
    mkdirSync(`${folder}/${old}`);
  });
  expect(result).toMatchObject({ name: made, warning: expect.stringContaining("Cannot remove") });
});
