import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { signingKeysKey } from "../../../src/kv/keys.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { concatBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { method } from "../../../src/rpc/method.ts";
import { isStale, mayForward } from "../../../src/rpc/request.ts";
import { tokenLifeMs } from "../../../src/service/access/access-limits.ts";
import { renewCommand, usersCommand } from "../../../src/wire/command.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";
import { commandOf, passwordOf, prefix, put, UsersStage } from "./users-stage.ts";

// Goal: only a present user gets in, and a revocation holds at once, wherever a request is at that moment.
// Method: three whole servers in virtual time. The tests share them, and each test has users of its own.

const stage = new UsersStage();
const { world } = stage;
const auditLog = join(temporaryDirectory(), "audit.log");
const sessionOf = (name: string, sequence = 1) => ({ name, sequence, acknowledged: 0, bornMs });
let bornMs = 0;

beforeAll(async () => {
  await stage.start({ auditLog });
  bornMs = stage.root.serverTimeMs;
});
afterAll(async () => {
  await world.stop();
  cleanUp();
});

async function refusalOf(token: string): Promise<string> {
  const { status, text } = await stage.answered(stage.login({ type: "token", token }));
  expect(status).toBe("ErrUnauthenticated");
  return text;
}

test("a wrong password, an unknown name and a user without a password get the same answer", async () => {
  await stage.change({ type: "add-user", user: "machine", hash: "" });
  for (const credential of [
    passwordOf("root", "guess"),
    passwordOf("typed password"),
    passwordOf("machine", ""),
  ])
    expect(await stage.answered(stage.login(credential))).toMatchObject({
      status: "ErrUnauthenticated",
      text: "The name or the password is wrong",
    });
  expect((await stage.answered(stage.login({ type: "certificate" }))).text).toContain(
    "no verified client certificate",
  );
});

test("a forged token is refused, whichever character is changed", async () => {
  const { token } = await stage.tokenOf("root");
  const changed = [...token].map(
    (letter, at) => token.slice(0, at) + (letter === "A" ? "B" : "A") + token.slice(at + 1),
  );
  for (const forged of [...changed, "", token.slice(0, 22), `${token}A`])
    expect(await refusalOf(forged)).toContain("corrupt");
});

test("a token of another cluster is refused, although the user has the same number and password there", async () => {
  const other = await new UsersStage(1, 2).start();
  expect(await refusalOf((await other.tokenOf("root")).token)).toContain("another cluster");
  await other.world.stop();
});

test("a token and a connection of a removed user do not pass for a new user with the same name", async () => {
  const client = await stage.add("gone", ["readwrite", prefix("")]);
  const { token } = await stage.tokenOf("gone");
  await stage.change({ type: "delete-user", user: "gone" }, { type: "delete-role", role: "gone" });
  await stage.add("gone", ["readwrite", prefix("")]);
  expect(await refusalOf(token)).toContain("was deleted");
  expect([await stage.status(client.get("a")), await stage.status(client.put("a", ""))]).toEqual([
    "ErrUnauthenticated",
    "ErrUnauthenticated",
  ]);
});

test("a follower that has not applied a new password lets no old login through", async () => {
  await stage.add("late", ["readwrite", prefix("")]);
  const { follower } = stage;
  const client = await stage.as(await stage.tokenOf("late"), follower);
  const { revision } = await stage.answered(client.propose(commandOf([put("late")]), mayForward));
  await world.run(120);
  // The leader's messages to this follower stand still. The follower's own connections to the leader work.
  const release = world.leader!.holdTo(follower);
  await stage.change({ type: "set-password", user: "late", hash: quickHash("new") });
  expect(await stage.status(client.range({}, isStale))).toBe("OK");
  const replies = [
    client.range({ revision }, mayForward),
    client.range({}, mayForward),
    client.propose(commandOf([put("late")]), mayForward),
  ];
  const fresh = stage.login(passwordOf("late", "new"), stage.stranger(follower));
  await world.run(60);
  release();
  for (const reply of replies) expect(await stage.status(reply)).toBe("ErrUnauthenticated");
  expect(await stage.status(fresh)).toBe("OK");
  expect(await stage.status(stage.login(passwordOf("late")))).toBe("ErrUnauthenticated");
});

test("a command that follows its revocation in the log changes nothing, and its session goes on", async () => {
  const client = await stage.add("racer", ["write", prefix("mine")]);
  await stage.change({ type: "grant-role", user: "racer", role: "admin" });
  client.propose(usersCommand({ type: "revoke-role", user: "racer", role: "admin" }));
  const replies = [
    client.put("theirs", "", sessionOf("racer", 1)),
    client.put("mine", "", sessionOf("racer", 2)),
  ];
  expect([await stage.status(replies[0]!), await stage.status(replies[1]!)]).toEqual([
    "ErrPermissionLost",
    "OK",
  ]);
  expect(await stage.status(stage.root.get("theirs"))).toBe("ErrNoKey");
});

test("the keys of a lease count as they are when a command is applied", async () => {
  const client = await stage.add("holder", ["write", prefix("h/")]);
  const lease = "0000000000000001";
  await stage.run(client, [
    { type: "grant", lease, ttlMs: 60_000 },
    put("h/1", { lease }),
    put("h/2", { lease }),
  ]);
  for (const machine of world.machines) machine.isDiskHung = true;
  stage.root.propose(commandOf([put("foreign", { lease })]));
  await world.run(20);
  const revocation = client.propose(commandOf([{ type: "revoke", lease }]));
  await world.run(20);
  for (const machine of world.machines) machine.isDiskHung = false;
  expect(await stage.status(revocation)).toBe("ErrPermissionLost");
  await stage.answered(stage.root.put("foreign", "without the lease"));
  expect([...(await stage.answered(client.propose(renewCommand([lease])))).payload]).not.toEqual([0]);
});

test("the result of a command reaches neither another user, nor its own user after a revocation", async () => {
  const [owner, thief] = [await stage.add("owner", ["read", prefix("")]), await stage.add("thief")];
  const command = commandOf([{ type: "get", key: toUtf8("mine") }], sessionOf("owner"));
  for (const machine of world.machines) machine.isDiskHung = true;
  const original = owner.propose(command);
  await world.run(20);
  const whileWaiting = thief.propose(commandOf([], sessionOf("owner")));
  await world.run(20);
  for (const machine of world.machines) machine.isDiskHung = false;
  expect([await stage.status(original), await stage.status(whileWaiting)]).toEqual(["OK", "ErrSessionEnded"]);
  expect(await stage.status(thief.propose(command))).toBe("ErrSessionEnded");
  expect(await stage.status(owner.propose(command))).toBe("OK");
  await stage.change({ type: "delete-role", role: "owner" });
  expect(await stage.status(owner.propose(command))).toBe("ErrResultGone");
});

test("after each kind of revocation, an empty transaction does not fetch the kept result of an earlier one", async () => {
  const revocations = {
    first: [{ type: "revoke-permission", role: "first", access: "read", range: prefix("") }],
    second: [{ type: "revoke-role", user: "second", role: "second" }],
    third: [{ type: "delete-role", role: "third" }],
    fourth: [{ type: "disable" }, { type: "delete-role", role: "fourth" }, { type: "enable" }],
  } as const;
  const retries = [];
  for (const [name, changes] of Object.entries(revocations)) {
    const [user, session] = [await stage.add(name, ["read", prefix("")]), sessionOf(name)];
    await stage.answered(user.propose(commandOf([{ type: "get", key: toUtf8("mine") }], session)));
    retries.push({ changes, retry: () => stage.status(user.propose(commandOf([], session))) });
  }
  for (const { changes, retry } of retries) {
    // The revocations for the other users have left this result alone.
    expect(await retry()).toBe("OK");
    for (const change of changes) await stage.change(change);
    expect(await retry()).toBe("ErrResultGone");
  }
});

test("no client may choose the signing key or reset the users, and no snapshot for a client has the key", async () => {
  for (const change of [
    { type: "add-signing-key", secret: new Uint8Array(32) },
    { type: "reset", id: "0".repeat(16) },
  ] as const)
    expect(await stage.status(stage.root.propose(usersCommand(change)))).toBe("ErrPermission");
  const client = stage.library("root");
  const chunks = await world.wait(Array.fromAsync(await world.wait(client.snapshot({ fresh: true }))));
  const keys = [...decodeRows(concatBytes(chunks))].map(({ key }) => fromUtf8(key));
  expect(keys).toContain("uproot");
  expect(keys).not.toContain(fromUtf8(signingKeysKey));
  await world.wait(client.close());
});

test("a user sees only the own name and roles", async () => {
  const client = await stage.add("curious", ["read", prefix("c")]);
  const { value } = await stage.answered(client.call(method.users, 5000, () => {}));
  expect(JSON.parse(value!)).toEqual({
    ...{ isEnabled: true, user: "curious", isComplete: false },
    users: [{ name: "curious", roles: ["curious"], hasPassword: true }],
    roles: [{ name: "curious", permissions: [{ access: "read", startHex: "63", endHex: "64" }] }],
  });
});

test("GO-2026-4827: the audit log names users, changes and refusals, and no log or status shows a secret", async () => {
  await world.run(1100);
  const client = await stage.add("audited", ["read", prefix("a/")]);
  const { token } = await stage.tokenOf("audited");
  await stage.answered(client.put("a/\n", "a private value"));
  await stage.answered(stage.root.call(method.transferLeader, 5000, (body) => body.id("00000000000000ff")));
  while (!readFileSync(auditLog, "utf8").includes("00ff")) await Bun.sleep(5);
  const text = readFileSync(auditLog, "utf8");
  const records = text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));
  for (const wanted of [
    {
      event: "change",
      change: "grant-permission",
      user: "root",
      role: "audited",
      access: "read",
      keys: 'the keys with the prefix "a/"',
    },
    { event: "refusal", request: "put", user: "audited", from: expect.any(String) },
    { event: "request", request: "transfer-leader", user: "root", to: "00000000000000ff" },
    { event: "members" },
  ])
    expect(records).toContainEqual(expect.objectContaining(wanted));
  const answers = [method.status, method.members, method.users].map((number) =>
    stage.root.call(number, 5000, () => {}),
  );
  for (const answer of answers) expect(await stage.status(answer)).toBe("OK");
  const shown = [
    text,
    ...answers.map(({ value }) => value),
    ...world.machines.flatMap(({ lines }) => lines),
  ].join();
  for (const secret of ["secret", "argon2", "typed password", "private value", token])
    expect(shown).not.toContain(secret);
  expect(statSync(auditLog).mode & 0o777).toBe(0o600);
  renameSync(auditLog, `${auditLog}.1`);
  await stage.answered(client.put("b", ""));
  while (!(await Bun.file(auditLog).exists())) await Bun.sleep(5);
});

test("an old token is refused, and a connection that has used it has to log in again", async () => {
  const token = await stage.tokenOf("root");
  const clients = [await stage.as(token), await stage.as(token, stage.follower)];
  for (const { clock } of world.machines) clock!.skewMs += tokenLifeMs;
  await world.run(1500);
  expect(await refusalOf(token.token)).toContain("has expired");
  for (const client of clients) expect(await stage.run(client, [])).toBe("ErrUnauthenticated");
  expect(await stage.run(await stage.as(await stage.tokenOf("root")), [])).toBe("OK");
});

test("a node without a leader lets its users see the status, and refuses nobody for good", async () => {
  const { follower } = stage;
  for (const machine of world.machines) if (machine !== follower) machine.crash();
  const client = await stage.as("root", follower);
  expect(await stage.status(client.call(method.status, 5000, () => {}))).toBe("OK");
  expect(await stage.status(stage.login(passwordOf("new"), client))).toBe("ErrWrongLeader");
});
