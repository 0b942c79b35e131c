import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { KeySet } from "../../../src/kv/users/key-set.ts";
import { type Bytes, compareBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { NodeUsers } from "../../../src/server/node-users.ts";
import { claimsOf, signToken } from "../../../src/service/access/tokens.ts";
import type { Caller } from "../../../src/service/caller.ts";
import { compactCommand, featureLevelCommand, usersCommand } from "../../../src/wire/command.ts";
import { nobody, writeHead } from "../../../src/wire/command-head.ts";
import { usersLevel } from "../../../src/wire/feature-level.ts";
import type { KeyRange } from "../../../src/wire/key-range.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";
import type { UserChange } from "../../../src/wire/users/user-change.ts";
import { randomUserChange } from "../../faults/fuzz/user-values.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { Replica } from "../../support/state/replica.ts";
import { commandOf, prefix, put, range } from "./users-stage.ts";

const seed = Number(process.env["SEED"] ?? 1);

class UsersReplica extends Replica {
  readonly log = [featureLevelCommand(usersLevel)];

  constructor() {
    super();
    this.apply(this.log[0]!);
  }

  /** Applies the changes. Returns the reasons against them, which are empty on success. */
  change(...changes: UserChange[]): string {
    const commands = changes.map(usersCommand);
    for (const command of commands) writeHead(command, 0, { ...nobody, ...clusterLogin });
    this.log.push(...commands);
    return commands.map((command) => fromUtf8(this.apply(command).payload)).join("");
  }
}

const withRole = (user: string, role: string): UserChange[] => [
  { type: "add-user", user, hash: "" },
  { type: "grant-role", user, role },
];

test("users go on only with an administrator, and the last administrator stays", () => {
  const replica = new UsersReplica();
  expect(replica.change({ type: "enable" })).toContain("no user has the role admin");
  expect(
    replica.change(
      ...withRole("a", "admin"),
      ...withRole("b", "admin"),
      { type: "enable" },
      { type: "delete-user", user: "b" },
    ),
  ).toBe("");
  expect(replica.change({ type: "delete-user", user: "a" })).toContain("last administrator");
  expect(replica.change({ type: "revoke-role", user: "a", role: "admin" })).toContain("last administrator");
  expect(replica.change({ type: "delete-role", role: "admin" })).toContain("built in");
  expect(replica.change({ type: "disable" }, { type: "delete-user", user: "a" })).toBe("");
});

test("after users went on, an anonymous command in the log is skipped, and the leader's own compaction is not", () => {
  const replica = new UsersReplica();
  replica.change(...withRole("a", "admin"), { type: "enable" });
  expect(replica.apply(commandOf([put("a")])).status).toBe("ErrPermissionLost");
  expect(replica.apply(compactCommand(0, 0)).status).toBe("OK");
});

test("inverted ranges, bad names and too many permissions are refused with their reason", () => {
  const replica = new UsersReplica();
  const grant = (range: KeyRange) =>
    replica.change({ type: "grant-permission", role: "r", access: "read", range });
  expect(grant(prefix("a"))).toContain('the role "r" does not exist');
  replica.change({ type: "add-role", role: "r" });
  for (const wrong of [range("b", "a"), range("a", "a"), range("a", ""), range("a", "\0")])
    expect(grant(wrong)).toContain("the range is empty");
  expect(grant(prefix("a".repeat(1025)))).toContain("at most 1024 bytes");
  for (let count = 0; count < 256; count++) expect(grant(prefix(`${count}`))).toBe("");
  expect(grant(prefix("a"))).toContain("at most 256 permissions");
  for (const user of ["", " a", "a ", "a:b", "a\nb"])
    expect(replica.change({ type: "add-user", user, hash: "" })).toContain("a name must not");
});

test("a revocation takes only the named access, and a deleted role does not come back with its name", () => {
  const replica = new UsersReplica();
  const permission = { role: "r", range: prefix("k") };
  const role: UserChange[] = [
    { type: "add-role", role: "r" },
    { type: "grant-permission", access: "readwrite", ...permission },
  ];
  const uses = () =>
    (["read", "write"] as const).filter((use) =>
      replica.machine.users.rightsOf({ principal: 1, userGeneration: 1 }).mayUse(use, toUtf8("key")),
    );
  replica.change(...role, ...withRole("u", "r"), ...withRole("a", "admin"), { type: "enable" });
  expect(uses()).toEqual(["read", "write"]);
  expect(
    replica.change({ type: "revoke-permission", role: "r", access: "write", range: prefix("ke") }),
  ).toContain("exactly these keys");
  replica.change({ type: "revoke-permission", access: "write", ...permission });
  expect(uses()).toEqual(["read"]);
  replica.change({ type: "delete-role", role: "r" }, ...role);
  expect(uses()).toEqual([]);
});

test(`a restart and a state transfer give the same users as the log (SEED=${seed})`, () => {
  const prng = new Prng(seed);
  const [first, restarted, fetching] = [new UsersReplica(), new UsersReplica(), new Replica()];
  const stateOf = ({ machine: { users, hash } }: Replica) => [
    hash,
    users.meta,
    users.byName,
    users.roles,
    users.signingKeys,
    users.bytes,
  ];
  for (let round = 0; round < 20; round++) {
    const changes = Array.from({ length: 50 }, () => randomUserChange(prng));
    expect(restarted.change(...changes)).toBe(first.change(...changes));
    if (prng.chance(1, 2)) restarted.flush();
    restarted.restart(restarted.log);
    first.flush();
    fetching.takeStateOf(first);
    for (const other of [restarted, fetching]) expect(stateOf(other)).toEqual(stateOf(first));
  }
  expect(first.machine.users.meta.lastPrincipal).toBeGreaterThan(10);
});

test(`a set of keys agrees with a search through its ranges (SEED=${seed})`, () => {
  const prng = new Prng(seed);
  const keys = [[], [0], [0, 0], [1], [1, 0], [1, 255], [2], [255], [255, 255]].map((bytes) =>
    Uint8Array.from(bytes),
  );
  const draw = (): KeyRange => ({ start: prng.pick(keys), end: prng.pick([...keys, undefined]) });
  const isIn = (key: Bytes, { start, end }: KeyRange) =>
    compareBytes(start, key) <= 0 && (!end || compareBytes(key, end) < 0);
  for (let round = 0; round < 2000; round++) {
    const ranges = Array.from({ length: prng.int(0, 6) }, draw).filter((each) => isIn(each.start, each));
    const [set, wanted] = [new KeySet(ranges), draw()];
    const inside = keys.filter((key) => ranges.some((each) => isIn(key, each)));
    expect(keys.filter((key) => set.has(key))).toEqual(inside);
    expect(set.covers(wanted)).toBe(keys.every((key) => !isIn(key, wanted) || inside.includes(key)));
  }
});

test("the leader makes a new signing key every day, and a token outlives one such change", () => {
  const replica = new UsersReplica();
  const { machine } = replica;
  const prng = new Prng(1);
  const propose = (caller: Caller, _: unknown, bytes: Bytes) => caller.done(replica.apply(bytes));
  const env = { clock: new ManualClock(), disk: replica.disk, random32: () => prng.u32() };
  const parts = [
    {},
    { env, config: { dataDir: "data" }, machine, time: { isRunning: true } },
    { authorizer: {}, propose },
  ];
  const leader = new NodeUsers(...(parts as unknown as ConstructorParameters<typeof NodeUsers>));
  replica.change(...withRole("a", "admin"));
  leader.tick();
  const token = signToken({ principal: 1, userGeneration: 1 }, 1, machine.users.signingKeys[0]!);
  const isValid = [23, 25, 48, 50].map((hours) => {
    replica.apply(compactCommand(0, hours * 3_600_000));
    leader.tick();
    return claimsOf(token, machine.users.signingKeys) !== undefined;
  });
  expect(isValid).toEqual([true, true, true, false]);
});
