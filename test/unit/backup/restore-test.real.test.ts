// Goal: the restore test notices each way in which a chain can differ from the next full backup.

import { afterAll, expect, test } from "bun:test";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { BackupReader } from "../../../src/backup/backup-reader.ts";
import { BackupWriter } from "../../../src/backup/backup-writer.ts";
import { isGone } from "../../../src/backup/file-heads.ts";
import { toEnd } from "../../../src/backup/schedule/backup-job.ts";
import { backupMemberSideOf } from "../../../src/backup/schedule/backup-member-calls.ts";
import { runRestoreTest } from "../../../src/backup/schedule/restore-test.ts";
import { stateRowOf } from "../../../src/backup/state-row.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { KeyMissing } from "../../../src/env/storage/storage.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { encodeStateChange } from "../../../src/wire/history/change-codec.ts";
import { cleanUp, origin, temporaryDirectory } from "../../support/state/directories.ts";
import { grant, leaseId, put, TimedReplica } from "../../support/state/timed-replica.ts";

afterAll(cleanUp);

const [one, two] = [leaseId(1), leaseId(2)];
const remove = (key) => ({ type: "delete", key: toUtf8(key) });

/** Saves the state after these writes, each of which makes a revision. */
function saveAfter(directory, writes, timeMs) {
  const replica = new TimedReplica();
  replica.run(grant(one, 10_000), grant(two, 10_000));
  for (const write of writes) replica.run(write);
  replica.flush();
  const full = { clusterId: origin.clusterId, revision: replica.machine.revision, timeMs };
  const path = `${directory}/${formatBackupName(full)}`;
  const [writer, scan] = [new BackupWriter(path), replica.db.scanDurable()];
  for (const row of decodeRows(scan.read(1 << 20))) writer.add(stateRowOf(row));
  scan.close();
  writer.finish(origin);
  replica.db.close();
  const reader = new BackupReader(path);
  const backup = toEnd(reader.check(), () => {});
  reader.close();
  return { full, backup };
}

/** Tests a chain that ends with the state after `chained`, and a next full backup of the state after `next`. */
async function testRestore(chained, next) {
  const directory = temporaryDirectory();
  const storage = new DirectoryStorage(directory);
  const { full, backup } = saveAfter(directory, chained, 1_000);
  using side = backupMemberSideOf(
    temporaryDirectory(),
    async () => storage,
    () => 0,
  );
  const changes = new ByteWriter();
  encodeStateChange(changes, { kind: "lease", id: leaseId(3), ttlMs: 5_000 });
  await side.writer.addBlock(1, changes.view());
  const { checksum, revision, index, term, level, clockMs } = backup;
  const tip = { full, chain: checksum, checksum, number: 0, revision, bytes: 0 };
  await side.writer.append([1], tip, { revision, index, term, level, clockMs, stamp: 0, timeMs: 2_000 }, {});
  const order = { full: saveAfter(directory, next, 3_000).full, keep: 3, damaged: [], keyRevision: 0 };
  const setup = { spool: { dataDir: temporaryDirectory(), bytes: 0 } };
  return runRestoreTest(setup, order, { openStorage: async () => storage, moved() {} });
}

test("a chain with the keys of the next full backup passes", async () => {
  const writes = [put("a", { lease: one }), put("b", { expiry: { ttlMs: 5_000 } })];
  expect(await testRestore(writes, writes)).toEqual({ outcome: "passed", problem: "" });
});

test.each([
  ["another value", [put("a", { value: toUtf8("1") })], [put("a", { value: toUtf8("2") })]],
  ["another key", [put("a", { value: toUtf8("1") })], [put("b", { value: toUtf8("1") })]],
  ["another lease", [put("a", { lease: one })], [put("a", { lease: two })]],
  ["another expiry", [put("a", { expiry: { ttlMs: 5_000 } })], [put("a", { expiry: { ttlMs: 6_000 } })]],
  ["other revisions", [put("a"), put("b")], [put("b"), put("a")]],
  ["an extra key at the end", [put("a"), put("z"), put("z")], [put("a"), put("z"), remove("z")]],
  ["no key at the end", [put("a"), put("z"), remove("z")], [put("a"), put("z"), put("z")]],
])("a chain with %s fails", async (_, chained, next) => {
  expect(await testRestore(chained, next)).toMatchObject({
    outcome: "failed",
    problem: expect.stringContaining("gives other keys"),
  });
});

/** Tests the last of two full backups. The one before them is gone, although the listing may still show it. */
function testAfterRemoval(orderOf, isListed = false) {
  const directory = temporaryDirectory();
  const storage = new DirectoryStorage(directory);
  const [, { full }] = [2_000, 3_000].map((timeMs) => saveAfter(directory, [put("a")], timeMs));
  const name = formatBackupName({ ...full, timeMs: 1_000 });
  const list = storage.list.bind(storage);
  if (isListed) storage.list = async (...given) => [{ name, bytes: 1 }, ...(await list(...given))];
  const order = { full, keep: 3, damaged: [], keyRevision: 0, ...orderOf({ name, end: name }) };
  const setup = { spool: { dataDir: temporaryDirectory(), bytes: 0 } };
  return runRestoreTest(setup, order, { openStorage: async () => storage, moved() {} });
}

test.each([
  ["fails the test", "failed", (previous) => ({ previous })],
  ["is not missed if retention may have removed it", "passed", (previous) => ({ previous, keep: 2 })],
  ["is reported only once", "passed", (previous) => ({ previous, damaged: [previous.name] })],
])("a previous chain that is gone %s", async (_, outcome, orderOf) => {
  expect(await testAfterRemoval(orderOf)).toMatchObject({ outcome });
});

test("the test waits while the listing shows a chain that retention has removed", async () => {
  expect(await testAfterRemoval(() => ({ keep: 2 }), true)).toMatchObject({ outcome: "postponed" });
  expect(await testAfterRemoval(() => ({ keep: 3 }), true)).toMatchObject({ outcome: "failed" });
});

test("a file that cannot be decrypted is not gone, and a storage that fails proves nothing", async () => {
  const failing = (error) => isGone({ readStart: () => Promise.reject(error) }, "file");
  expect(await failing(new KeyMissing("CONFIG", "it is encrypted"))).toBe(false);
  await expect(failing(new KvraftError("IO_ERROR", "no answer"))).rejects.toThrow("no answer");
});
