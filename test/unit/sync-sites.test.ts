import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { Glob } from "bun";
import type { Canary } from "../faults/sim/canary.ts";

// Goal: when a sync or a safety step of the protocol is removed, a test fails. Method: this table lists every place
// where the production code makes something durable, with the canary that removes that place. A place that is not in
// the table is an error. canaries.release.test.ts runs the canaries.

const embeddedOnly = {
  because: "no server uses the embedded database; test/unit/leveldb/embedded/crash.real.test.ts",
};
const checkedLogEnd = {
  because:
    "the furthest member must die during a write, and lose power between its check and the force, which happens in one " +
    "world of thousands; test/faults/sim/force-steps.release.test.ts",
};

/** For each place, the canary that removes it, or the reason why the simulator cannot see its removal. */
const sites: Record<string, { readonly canary: string } | { readonly because: string }> = {
  "src/replica/space/reserve-file.ts: file.writeDurably(0, incompressible(bytes), (error) => {": {
    because: "a reserve file holds no data",
  },
  "src/cli/output/new-file.ts: new BunDisk().syncFolder(dirname(this.#path));": {
    because: "no server writes an export",
  },
  "src/cli/snapshot/keygen.ts: new BunDisk().syncFolder(dirname(file));": {
    because: "no server makes a key",
  },
  "src/env/storage/directory-storage.ts: await directory.sync();": {
    because: "no simulated server makes backups",
  },
  "src/env/storage/directory-storage.ts: await file.sync();": {
    because: "no simulated server makes backups",
  },
  "src/env/disk/write-behind.ts: file.sync();": { because: "it only spreads the work of the last sync" },
  "src/env/disk/write-behind.ts: file.beginSync((error) => {": {
    because: "it only spreads the work of the last sync",
  },
  "src/backup/spooled-state.ts: this.#file.sync();": { because: "the file is temporary" },
  "src/etcd-format/snapshot/export.ts: file.sync();": { because: "no simulated server makes backups" },
  "src/offline/etcd-swap.ts: disk.syncFolder(snap);": { canary: "sync-import-mark-removed" },
  "src/offline/etcd-swap.ts: disk.syncFolder(directory);": { canary: "sync-etcd-log-removed" },
  "src/offline/flat-move.ts: for (const directory of [dataDir, snap]) if (disk.exists(directory)) disk.syncFolder(directory);":
    { canary: "sync-move-resumed-removed" },
  "src/offline/flat-move.ts: disk.syncFolder(dataDir);": { canary: "sync-move-end-removed" },
  "src/offline/node-files.ts: disk.syncFolder(directory);": { canary: "sync-removal-removed" },
  "src/offline/node-files.ts: disk.syncFolder(to + part);": { canary: "sync-moved-to-removed" },
  "src/offline/node-files.ts: if (disk.exists(from + part)) disk.syncFolder(from + part);": {
    canary: "sync-moved-from-removed",
  },
  "src/offline/node-files.ts: if (disk.exists(directory + part)) disk.syncFolder(directory + part);": {
    canary: "sync-deleted-node-removed",
  },
  "src/offline/set-aside.ts: if (mark !== undefined) disk.syncFolder(dataDir);": {
    canary: "sync-rejoin-mark-removed",
  },
  "src/offline/forced-swap.ts: disk.syncFolder(dataDir);": { canary: "sync-swap-marks-removed" },
  'src/env/disk/rename-durably.ts: disk.syncFolder(to.slice(0, to.lastIndexOf("/")));': {
    canary: "sync-rename-removed",
  },
  "src/env/disk/replace-file.ts: file.sync();": { canary: "sync-replaced-file-removed" },
  "src/env/disk/replace-file.ts: disk.syncFolder(directory);": { canary: "sync-replaced-name-removed" },
  "src/leveldb/embedded/log-replay.ts: disk.syncFolder(directory);": embeddedOnly,
  "src/leveldb/embedded/log-replay.ts: log.sync();": embeddedOnly,
  "src/leveldb/embedded/logged-store.ts: this.#log.sync();": embeddedOnly,
  "src/leveldb/embedded/write-ahead-log.ts: for (const { file } of this.#prepareSync()) file.sync();":
    embeddedOnly,
  "src/leveldb/embedded/write-ahead-log.ts: for (const { file } of files) file.beginSync(ended);":
    embeddedOnly,
  "src/leveldb/embedded/write-ahead-log.ts: if (!this.#areNamesSynced) this.#env.disk.syncFolder(this.#directory);":
    embeddedOnly,
  "src/leveldb/run/run-directory.ts: env.disk.syncFolder(directory);": {
    canary: "sync-store-at-open-removed",
  },
  "src/leveldb/run/run-directory.ts: disk.syncFolder(directory);": {
    because: "it belongs to the removal of a whole store, which no node does; test/unit/leveldb/open.test.ts",
  },
  "src/leveldb/run/run-directory.ts: if (runs.length > 0) disk.syncFolder(directory);": {
    because: "it also belongs to the removal of a whole store; test/unit/leveldb/open.test.ts",
  },
  "src/leveldb/linked-copy.ts: withFile(disk, runPath(to, number), (file) => file.sync());": {
    because:
      "a server has synced its files, and only a person's copy may not be; test/faults/sim/force-steps.release.test.ts",
  },
  "src/leveldb/repair/repair-files.ts: this.#disk.syncFolder(this.#directory);": {
    because: "no node repairs its store; test/unit/leveldb/repair.test.ts",
  },
  "src/leveldb/run/table-writer.ts: this.#table.finish();": { canary: "sync-run-removed" },
  "src/leveldb/compaction/compactor.ts: if (build.outputs.length > 0) this.#env.disk.syncFolder(this.#directory);":
    {
      canary: "sync-run-directory-removed",
    },
  "src/replica/datadir/data-directory.ts: env.disk.syncFolder(dataDir);": {
    because:
      "the process must die between the rename of a file and the sync of its directory, and a power cut must follow soon; " +
      "test/faults/sim/stories/members.ts, unsyncedIdentity",
  },
  "src/raftlog/log-writer.ts: file.sync();": { canary: "tail-trusted-unsynced" },
  "src/raftlog/log-writer.ts: file.writeDurably(0, bytes, (error) => {": { canary: "sync-segment-removed" },
  "src/raftlog/log-writer.ts: this.#disk.syncFolder(this.#directory);": {
    canary: "sync-log-directory-removed",
  },
  "src/raftlog/log-writer.ts: syncDirectoryBeside(this.#disk, this.#directory, synced);": {
    canary: "sync-log-directory-removed",
  },
  "src/raftlog/segment-files.ts: syncDirectoryBeside(this.#disk, directory, done);": {
    because: "a power cut must follow two removals; test/unit/raftlog/compaction-crash.search.test.ts",
  },
  "src/raftlog/recovery.ts: withFile(disk, `${directory}/${newest}`, (file) => file.sync());": checkedLogEnd,
  "src/raftlog/recovery.ts: disk.syncFolder(directory);": checkedLogEnd,
  "src/raftlog/leftovers.ts: disk.syncFolder(directory);": {
    because:
      "the process must die between the rename of a segment and the sync of its directory, and a power cut must follow soon; " +
      "test/unit/raftlog/leftovers.test.ts",
  },
  "src/raftlog/segment-files.ts: if (paths.length > 0) this.#disk.syncFolder(directory);": {
    because:
      "a replaced segment that comes back is removed again; test/unit/raftlog/compaction-crash.search.test.ts tests the segments that " +
      "compaction removes",
  },
  "src/raftlog/segment-appender.ts: this.#file.writeDurably(offset, bytes, done);": {
    canary: "sync-batch-removed",
  },
  "src/raftlog/segment-appender.ts: this.#zerosFile.writeDurably(offset, zerosOf(length), (error) => this.#filled(error));":
    {
      because:
        "zeros that are written ahead contain no data; their sync only makes the sync of a batch cheaper",
    },
  "src/replica/boots/boot-list.ts: file.sync();": { canary: "sync-boot-removed" },
  "src/replica/boots/boot-list.ts: this.#file.sync();": {
    because:
      "the syncs of two successive starts must fail before a power cut that tears both writes, which happens in one world " +
      "of many thousands; test/unit/replica/boot-files.real.test.ts",
  },
  "src/replica/boots/boot-store.ts: this.#file.sync();": {
    because:
      "it belongs to an orderly end, after which nothing is lost; without it, the stored index is a tenth of a second older; " +
      "test/unit/replica/boot-files.real.test.ts",
  },
  "src/replica/boots/boot-store.ts: this.#file.writeDurably(offset, bytes, (error) => {": {
    because:
      "a member must lose its memory of a directory in a power cut while this directory is set back, and the simulator does only " +
      "one of these at a time; test/unit/replica/boot-files.real.test.ts",
  },
};

/** Safety steps that are not syncs, and the canaries that remove them. */
const steps: Record<string, string> = {
  "the pre-vote": "no-pre-vote",
  "the check of the quorum": "check-quorum-off",
  "the no-op": "no-noop",
  "the session lookup": "retry-applied-twice",
  "the files of a run before MANIFEST": "manifest-ahead-of-runs",
  "the rows that a step of a merge has moved": "merge-forgets-clipped-rows",
  "the rows that a step of a merge has left": "merge-drops-unmerged",
  "the tombstones that still hide older rows": "tombstone-dropped-above-bottom",
};

const site =
  /\.sync\(\)|file\.beginSync\(|\bsync(Folder|DirectoryBeside)\(|\.writeDurably\(|#table\.finish\(/;

test("every place that makes something durable has a canary or a reason", async () => {
  const places: string[] = [];
  for (const file of [...new Glob("src/**/*.ts").scanSync(".")].sort()) {
    // The simulator replaces or does not use these files. test/unit/env and test/unit/backup test them.
    if (
      /^src\/env\/\w+\/(bun-disk|sqlite-tables|sqlite-backup|overlay-disk|disk|tables|sync-directory-beside)\.ts$/.test(
        file,
      )
    )
      continue;
    for (const line of (await Bun.file(file).text()).split("\n")) {
      const code = line.trim();
      if (site.test(code) && !code.startsWith("*") && !code.startsWith("//")) places.push(`${file}: ${code}`);
    }
  }
  expect(places.sort()).toEqual(Object.keys(sites).sort());
});

for (const [place, how] of Object.entries(sites)) {
  if ("because" in how) continue;
  test(`${how.canary} breaks ${place}`, async () => {
    const { canary } = (await import(`../faults/sim/canaries/${how.canary}.ts`)) as {
      readonly canary: Canary;
    };
    const [file, code] = [place.slice(0, place.indexOf(": ")), place.slice(place.indexOf(": ") + 2)];
    const edit = canary.edits.find((each) => each.file === file && each.from.includes(code.split("\n")[0]!));
    expect(edit).toBeDefined();
  });
}

test("each safety step has a canary", () => {
  for (const name of Object.values(steps))
    expect(existsSync(`test/faults/sim/canaries/${name}.ts`)).toBe(true);
});

test("no sync of the data directory is exempt", () => {
  const exempt = Object.keys(sites).filter((place) => "because" in sites[place]);
  expect(exempt.filter((place) => /^src\/(offline|server)\//.test(place))).toEqual([]);
});
