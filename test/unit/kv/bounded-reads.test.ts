import { expect, test } from "bun:test";
import { userKey } from "../../../src/kv/keys.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { bytesOfCommand, featureLevelCommand, sessionlessPut } from "../../../src/wire/command.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { Replica } from "../../support/state/replica.ts";

// Goal: a read of the state does little work in one step, whatever rows lie in its way.

const valueBytes = 1024 * 1024;

function withRuns(keyOf: (at: number) => string, bytes: number, count: number): Replica {
  const replica = new Replica();
  replica.runsMax = 16;
  replica.restart([]);
  replica.apply(featureLevelCommand(supportedLevel));
  for (let at = 0; at < count; at++) {
    replica.apply(bytesOfCommand(sessionlessPut(toUtf8(keyOf(at)), new Uint8Array(bytes))));
    if ((at + 1) % (count / 4) === 0) replica.flush();
  }
  return replica;
}

test("a start and a read of the events do not read the first large value of each run", () => {
  const { db, tables, applied } = withRuns((at) => `${at}`, valueBytes, 4);
  const before = tables.bytesRead;
  const machine = new StateMachine(db, applied);
  expect([...machine.eventsFrom(2)].map(({ revision }) => revision)).toEqual([2, 3, 4, 5]);
  expect(tables.bytesRead - before).toBeLessThan(valueBytes);
});

test("a slice of the count of keys ends after a few MiB of names", () => {
  const { machine } = withRuns((at) => `${at}`.padEnd(64 * 1024, "n"), 1, 100);
  const first = machine.countKeys(emptyBytes, 2048);
  expect(first.count).toBeWithin(1, 100);
  expect(machine.countKeys(first.next!, 2048)).toEqual({ count: 100 - first.count, next: undefined });
});

test("a slice of the count of keys ends after as many tombstones as keys, although it jumps over them", () => {
  const { machine, db } = new Replica();
  const keyOf = (at: number) => toUtf8(`${100_000 + at}`);
  for (let at = 0; at < 10_000; at++) db.delete(userKey(keyOf(at)), 1);
  expect(Number(fromUtf8(machine.countKeys(emptyBytes, 2048).next ?? emptyBytes))).toBeWithin(
    101_000,
    103_000,
  );
});
