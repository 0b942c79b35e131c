/** A state machine can open a restored state, and no session of the old cluster can open again. */
import { expect, test } from "bun:test";
import { restoredMeta, restoredRevision, restoredState } from "../../../src/backup/restored-state.ts";
import { stateRowOf } from "../../../src/backup/state-row.ts";
import type { BackupRow } from "../../../src/env/tables/sqlite-backup.ts";
import { readMeta } from "../../../src/kv/meta.ts";
import { noProgress } from "../../../src/kv/standby/progress.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { concatBytes, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { bornAheadMsMax } from "../../../src/replica/replica-limits.ts";
import { bytesOfCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { standbyLevel } from "../../../src/wire/feature-level.ts";
import type { KeyRecord } from "../../../src/wire/key-record.ts";
import { origin } from "../../support/state/directories.ts";
import { MapStore } from "../../support/state/map-store.ts";

const backup = { ...origin, level: 1, revision: 100, clockMs: 1_000_000, keys: 3, bytes: 0 };
const users: BackupRow[] = ["", "a", "b"].map((key, at) => ({
  key: toUtf8(key),
  value: new Uint8Array(at * 700_000).fill(at),
  created: at + 1,
  modified: 50 + at,
  count: at + 1,
}));

function machineOf(): StateMachine {
  const chunks = [...restoredState(backup, users)];
  expect(chunks.length).toBe(2);
  const records = new Map<string, KeyRecord>();
  // The rows of all chunks together are in order, too.
  for (const row of decodeRows(concatBytes(chunks))) {
    const { key, ...record } = stateRowOf(row);
    records.set(toHex(key), record);
  }
  return new StateMachine(new MapStore(records), 1);
}

test("a restored state has the keys, a revision above all old ones, and no session or member", () => {
  const machine = machineOf();
  for (const { key, ...record } of users) expect(machine.getRecord(key)).toEqual(record);
  expect([machine.revision, machine.sessionCount]).toEqual([100 + 2 ** 32, 0]);
  expect(machine.configuration).toBeUndefined();
});

test("no session of the old cluster can open again, and a new session opens at once", () => {
  const machine = machineOf();
  const admit = (bornMs: number) =>
    machine.admit({ name: "s", sequence: 1, acknowledged: 0, bornMs }, 0).kind;
  for (const bornMs of [0, backup.clockMs - 700_000, backup.clockMs, backup.clockMs + bornAheadMsMax])
    expect(admit(bornMs)).toBe("refuse");
  // A client gets at least the lease time as the birth time of its session.
  expect(admit(machine.clockMs)).toBe("apply");
});

test("a backup whose revision leaves no room below 2^53 is refused", () => {
  const highest = 2 ** 53 - 1 - 2 * 2 ** 32;
  expect(restoredRevision({ revision: highest })).toBe(highest + 2 ** 32);
  for (const revision of [highest + 1, Number.MAX_SAFE_INTEGER])
    expect(() => restoredRevision({ revision })).toThrow("there are no revisions above 2^53");
});

test("from level 7 on, the first boot of a restored cluster gives its incarnation", () => {
  const incarnationOf = (machine, level) => {
    machine.applyCommand(2, featureLevelCommand(level));
    for (const number of [1, 2]) {
      const boots = new Map([["00000000000000a1", { number, id: `00000000000000b${number}` }]]);
      machine.applyCommand(
        2 + number,
        bytesOfCommand({ type: "boots", timeMs: 0, session: undefined, ...nobody, boots }),
      );
    }
    machine.save();
    machine.reload(4);
    return machine.incarnation;
  };
  expect(incarnationOf(machineOf(), 7)).toBe("00000000000000b1");
  expect(incarnationOf(machineOf(), 6)).toBeUndefined();
  expect(incarnationOf(new StateMachine(new MapStore(), 1), 7)).toBeUndefined();
});

test("a restored standby keeps its position, and forgets the parts of an unfinished revision, whose rows are left out", () => {
  const other = { kind: "kvraft", clusterId: "00000000000000c2", address: "kvraft://b:1" };
  const role = { version: 4, role: "following", epoch: 3, other, withdrawn: [] };
  const progress = { ...noProgress, position: { index: 70, term: 2, digest: 9 }, parts: 2 };
  const value = restoredMeta(
    { ...backup, level: standbyLevel, standby: { role, progress } },
    backup.revision,
  );
  expect(readMeta({ get: () => value }).standby).toMatchObject({ role, progress: { ...progress, parts: 0 } });
});
