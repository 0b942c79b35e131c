import { expect, test } from "bun:test";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import {
  bytesOfCommand,
  featureLevelCommand,
  sessionlessPut,
  sessionlessTransaction,
  usersCommand,
} from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { Replica } from "../../support/state/replica.ts";

// Goal: no work on a large table of idempotency keys takes one long step.

const count = 3_000;
const secret = "s".repeat(900);
const stampOf = (number: number) => ({
  key: toUtf8(`${number}`.padStart(16, "0")),
  fingerprint: new Uint8Array(8),
});
const purge = bytesOfCommand({ type: "purge", ...nobody, timeMs: 0, session: undefined, revision: 0 });

/** Returns a replica on which the user `ann` has stored `count` results, which have a value if `reads`. */
function filled(reads: boolean): { replica: Replica; principal: number } {
  const replica = new Replica();
  replica.apply(featureLevelCommand(supportedLevel));
  replica.apply(bytesOfCommand(sessionlessPut(toUtf8("k"), toUtf8(secret))));
  for (const change of [
    { type: "add-user", user: "root", hash: "" },
    { type: "grant-role", user: "root", role: "admin" },
    { type: "add-user", user: "ann", hash: "" },
    { type: "grant-role", user: "ann", role: "admin" },
    { type: "enable" },
  ])
    expect(replica.apply(usersCommand(change)).status).toBe("OK");
  const { users } = replica.machine;
  const { principal } = users.byName.get("ann")!;
  const ifTrue = reads ? [{ type: "get", key: toUtf8("k") }] : [];
  const transaction = sessionlessTransaction({ comparisons: [], ifTrue, ifFalse: [] });
  for (let at = 0; at < count; at++) {
    const session = { name: "s", sequence: at + 1, acknowledged: at, bornMs: 1000 };
    const author = { principal, permissionRevision: users.meta.revision };
    replica.apply(
      bytesOfCommand({ ...transaction, ...author, timeMs: 1000, session, idempotency: stampOf(at) }),
    );
  }
  return { replica, principal };
}

function statusesIn(machine: StateMachine, principal: number): Set<string | undefined> {
  const statusOf = (at: number) => machine.idempotencyKeys.answerTo(stampOf(at), principal, 1000)?.status;
  return new Set(Array.from({ length: count }, (_, at) => statusOf(at)));
}

/** Applies a command as the applier does, and returns its number of slices. */
function slicesOf(replica: Replica, command: Uint8Array): number {
  const { machine, db } = replica;
  let slices = 1;
  let result = machine.applyCommand(++replica.applied, command);
  for (; result === undefined; slices++) {
    expect(machine.isWriting).toBe(true);
    if (db.isAtLimit) db.spill();
    replica.workers.settle();
    result = machine.continueCommand();
  }
  expect(result.status).toBe("OK");
  return slices;
}

test.each(["purge", "revocation"])("a %s erases many stored results in slices, also in the store", (kind) => {
  const { replica, principal } = filled(true);
  expect(statusesIn(replica.machine, principal)).toEqual(new Set(["OK"]));
  const { users } = replica.machine;
  const command = Buffer.from(
    kind === "purge" ? purge : usersCommand({ type: "revoke-role", user: "ann", role: "admin" }),
  );
  // The permission revision in the command's head.
  command.writeUInt32LE(users.meta.revision, 18);
  expect(slicesOf(replica, command)).toBeGreaterThan(count / 300);
  expect(statusesIn(replica.machine, principal)).toEqual(new Set(["ErrResultGone"]));
  replica.flush();
  replica.restart([]);
  while (replica.machine.isLoading) replica.machine.continueLoading();
  expect(statusesIn(replica.machine, principal)).toEqual(new Set(["ErrResultGone"]));
});

test("a purge passes over results without values at once", () => {
  const { replica, principal } = filled(false);
  const command = Buffer.from(purge);
  command.writeUInt32LE(replica.machine.users.meta.revision, 18);
  expect(slicesOf(replica, command)).toBe(1);
  expect(statusesIn(replica.machine, principal)).toEqual(new Set(["OK"]));
});

test("a start reads the table in slices, and a command reads the rest first", () => {
  const { replica, principal } = filled(false);
  replica.flush();
  const machine = new StateMachine(replica.db, replica.applied);
  expect(machine.isLoading).toBe(true);
  expect(machine.idempotencyKeys.bytes).toBeLessThan(replica.machine.idempotencyKeys.bytes);
  machine.applyCommand(replica.applied + 1, purge);
  expect(machine.idempotencyKeys.bytes).toBe(replica.machine.idempotencyKeys.bytes);
  expect(statusesIn(machine, principal)).toEqual(new Set(["OK"]));
});
