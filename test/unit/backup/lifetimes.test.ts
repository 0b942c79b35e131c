import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { BackupReader } from "../../../src/backup/backup-reader.ts";
import { BackupWriter } from "../../../src/backup/backup-writer.ts";
import { restoredState } from "../../../src/backup/restored-state.ts";
import { stateRowOf } from "../../../src/backup/state-row.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { concatBytes, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { featureLevelCommand, usersCommand } from "../../../src/wire/command.ts";
import { usersLevel, wideLevel } from "../../../src/wire/feature-level.ts";
import type { UserChange } from "../../../src/wire/users/user-change.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";
import { cleanUp, origin, temporaryDirectory } from "../../support/state/directories.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { grant, leaseId, put, TimedReplica } from "../../support/state/timed-replica.ts";

afterAll(cleanUp);

const lease = leaseId(1);

function timedState(): TimedReplica {
  const replica = new TimedReplica();
  const expiry = { ttlMs: 3_600_000 };
  replica.run(
    grant(lease, 10_000),
    put("", { lease }),
    put("both", { lease, expiry }),
    put("timed", { expiry }),
  );
  replica.nowMs += 4_000;
  replica.run(put("plain"));
  return replica;
}

function save(replica: TimedReplica): string {
  const path = join(temporaryDirectory(), "backup");
  const writer = new BackupWriter(path);
  replica.flush();
  const scan = replica.db.scanDurable();
  for (const row of decodeRows(scan.read(1 << 20)!)) writer.add(stateRowOf(row));
  scan.close();
  writer.finish(origin);
  return path;
}

function restored(path: string): TimedReplica {
  const reader = new BackupReader(path);
  try {
    Array.from(reader.check());
    const rows = [...decodeRows(concatBytes([...restoredState(reader.backup, reader.rows())]))].map(
      stateRowOf,
    );
    const replica = new TimedReplica();
    const store = new MapStore(new Map(rows.map(({ key, ...record }) => [toHex(key), record])));
    replica.machine = new StateMachine(store, replica.applied);
    replica.nowMs = replica.machine.clockMs;
    return replica;
  } finally {
    reader.close();
  }
}

test("a restored lease has the time that it had left, and a restored key expires at its wall time", () => {
  const old = timedState();
  const next = restored(save(old));
  for (const key of ["", "both", "plain", "timed"].map(toUtf8))
    expect(next.machine.getRecord(key)).toEqual(old.machine.getRecord(key)!);
  expect(next.list()).toEqual([{ id: lease, ttlMs: 10_000, remainingMs: 6_000, keyCount: 2 }]);
  next.setWall(old.wallMs);
  next.nowMs += 5_999;
  expect(next.expire().events).toEqual([]);
  next.nowMs += 1;
  expect(next.expire().events).toEqual(["expired ", "expired both"]);
  next.nowMs += 3_590_000;
  expect(next.expire().events).toEqual(["expired timed"]);
});

test("only a state with leases or times to live has the format that older builds cannot read", () => {
  const plain = new TimedReplica();
  plain.run(put("plain"));
  const found = [plain, timedState()].map((replica) => {
    using database = new Database(save(replica));
    const fields =
      "SELECT value FROM backup WHERE name IN ('expiringKeys', 'format', 'leases') ORDER BY name";
    return [
      database.query(fields).values().flat(),
      database.query("SELECT * FROM sqlite_schema").all().length,
    ];
  });
  expect(found).toEqual([
    [[2], 2],
    [[2, 3, 1], 4],
  ]);
});

test("each change of a saved lease or expiry is found", () => {
  const path = save(timedState());
  for (const change of [
    "UPDATE lifetimes SET expires = expires + 1",
    "UPDATE lifetimes SET expires = -1",
    "UPDATE lifetimes SET lease = '0000000000000002' WHERE lease NOT NULL",
    "UPDATE lifetimes SET lease = x'00'",
    "UPDATE lifetimes SET key = CAST('plain' AS BLOB) WHERE lease IS NULL",
    "UPDATE state SET value = x'6401' WHERE key > x'6c' AND key < x'6d'",
    "DELETE FROM state WHERE key > x'74'",
    "INSERT INTO state VALUES (x'6d', x'00')",
    "DROP TABLE state; DROP TABLE lifetimes",
    "UPDATE backup SET value = 2 WHERE name = 'format'",
  ]) {
    copyFileSync(path, `${path}2`);
    const database = new Database(`${path}2`);
    database.run(change);
    database.close();
    expect(() => restored(`${path}2`), change).toThrow("it is corrupt");
  }
});

test("a restored cluster has the users and roles of its backup, and not the keys that sign tokens", () => {
  const old = timedState();
  old.apply(featureLevelCommand(usersLevel));
  const changes: UserChange[] = [
    { type: "add-user", user: "root", hash: quickHash("a") },
    { type: "grant-role", user: "root", role: "admin" },
    { type: "add-role", role: "reader" },
    {
      type: "grant-permission",
      role: "reader",
      access: "read",
      range: { start: toUtf8("a"), end: undefined },
    },
    { type: "add-signing-key", secret: new Uint8Array(32) },
    { type: "enable" },
  ];
  for (const change of changes) expect(old.apply(usersCommand(change)).status).toBe("OK");
  const [before, after] = [old.machine.users, restored(save(old)).machine.users];
  expect([after.meta, after.byName, after.roles, after.signingKeys]).toEqual([
    before.meta,
    before.byName,
    before.roles,
    [],
  ]);
});

test("a backup has no index rows of keys that were deleted or lost their time to live", () => {
  const replica = timedState();
  replica.run(put("timed"), put("gone", { expiry: { ttlMs: 3_600_000 } }));
  replica.run({ type: "delete", key: toUtf8("gone"), returnsPrevious: false });
  using file = new Database(save(replica), { readonly: true });
  const rows = file.query("SELECT CAST(substr(key, 10) AS TEXT) FROM state WHERE substr(key, 1, 1) = x'74'");
  expect(rows.values()).toEqual([["both"]]);
});

test("a key that is pinned to its lease is still pinned after a restore", () => {
  const replica = new TimedReplica(wideLevel);
  replica.run(grant(lease, 10_000), put("lock", { lease, isPinned: true }));
  const next = restored(save(replica));
  next.run(put("lock"));
  expect(next.machine.getRecord(toUtf8("lock"))!.lease).toBe(lease);
});
