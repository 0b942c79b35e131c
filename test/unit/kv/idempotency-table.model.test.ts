import { expect, test } from "bun:test";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import {
  bytesOfCommand,
  featureLevelCommand,
  roleCommand,
  sessionlessPut,
  sessionlessTransaction,
} from "../../../src/wire/command.ts";
import { idempotencyLevel } from "../../../src/wire/feature-level.ts";
import { idempotencyLifeMs } from "../../../src/wire/state-limits.ts";
import { eachSeed } from "../../support/seed.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { applyWhole } from "../../support/state/replica.ts";

// Goal: a key is remembered for ten minutes and not much longer, and a replica that restarts often stays like one that
// never does.

const filled = (length: number, number: number) =>
  Uint8Array.from({ length }, (_, at) => number >> (8 * (at % 2)));

test("repeats, other requests and expiry agree with a model, across restarts", () => {
  eachSeed(20, (prng) => {
    const stores = [new MapStore(), new MapStore()];
    const machines = stores.map((store) => new StateMachine(store, 0));
    let [index, timeMs] = [0, 1000];
    const apply = (command) => {
      index++;
      const [result, other] = machines.map((machine) => applyWhole(machine, index, command));
      expect(other).toEqual(result);
      return result;
    };
    for (let level = 2; level <= idempotencyLevel; level++) apply(featureLevelCommand(level));
    const known = new Map();
    for (let step = 0; step < 1500; step++) {
      timeMs += prng.chance(1, 400) ? prng.int(0, 700_000) : prng.pick([0, 0, 0, 100]);
      const [key, principal, request] = [prng.int(1, 600), prng.int(0, 1), Number(prng.chance(1, 10))];
      const ifTrue = [{ type: "add", key: toUtf8("n"), by: 1n }];
      const { revision } = machines[0];
      const result = apply(
        bytesOfCommand({
          ...sessionlessTransaction({ continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] }),
          timeMs,
          principal,
          session: { name: `s${step}`, sequence: 1, acknowledged: 0, bornMs: timeMs },
          idempotency: { key: filled(16, key), fingerprint: filled(8, request) },
        }),
      );
      const first = known.get(`${principal} ${key}`);
      const ageMs = timeMs - (first?.timeMs ?? -Infinity);
      if (machines[0].revision > revision) {
        expect(ageMs).toBeGreaterThan(idempotencyLifeMs);
        known.set(`${principal} ${key}`, { timeMs, request, result });
      } else {
        expect(ageMs).toBeLessThanOrEqual(idempotencyLifeMs + 10_000);
        if (request === first.request) expect(result).toEqual(first.result);
        else expect(result.status).toBe("ErrKeyReused");
      }
      if (prng.chance(1, 100)) {
        machines[1].save();
        machines[1] = new StateMachine(stores[1], index);
      }
      expect(machines[1].idempotencyKeys.bytes).toBe(machines[0].idempotencyKeys.bytes);
    }
    for (let step = 0; step < 100; step++)
      apply(
        bytesOfCommand({
          ...sessionlessTransaction({ comparisons: [], ifTrue: [], ifFalse: [] }),
          timeMs: timeMs + 700_000,
        }),
      );
    expect(machines[0].idempotencyKeys.bytes).toBe(0);
  });
});

test("a primary that becomes a standby forgets its keys, also in the store", () => {
  const store = new MapStore();
  const machine = new StateMachine(store, 0);
  const idempotency = { key: filled(16, 1), fingerprint: filled(8, 1) };
  const session = { name: "s", sequence: 1, acknowledged: 0, bornMs: 1000 };
  const put = bytesOfCommand({
    ...sessionlessPut(toUtf8("a"), toUtf8("1")),
    timeMs: 1000,
    session,
    idempotency,
  });
  const statusesAt = (index) => {
    machine.save();
    return [machine, new StateMachine(store, index)].map(
      (each) => each.idempotencyKeys.answerTo(idempotency, 0, 1000)?.status,
    );
  };
  applyWhole(machine, 1, featureLevelCommand(idempotencyLevel));
  applyWhole(machine, 2, put);
  expect(statusesAt(2)).toEqual(["OK", "OK"]);
  const other = { kind: "kvraft", clusterId: "00000000000000aa", address: "db2:5001" };
  applyWhole(machine, 3, roleCommand({ ...machine.role, version: 1, epoch: 1, role: "following", other }));
  expect(statusesAt(3)).toEqual([undefined, undefined]);
});
