import { afterAll, beforeAll, expect, test } from "bun:test";
import type { KVError } from "../../../src/client/kv-error.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { method, methodName } from "../../../src/rpc/method.ts";
import { isForwarded, isStale, mayForward } from "../../../src/rpc/request.ts";
import {
  compactCommand,
  decodeCommand,
  encodeCommand,
  joinedRenewCommand,
  renewCommand,
  usersCommand,
} from "../../../src/wire/command.ts";
import { leaseKeysRead, leasesRead } from "../../../src/wire/lease/lease-read.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";
import { encoded } from "../../faults/fuzz/values.ts";
import type { RawClient } from "../service/raw-client.ts";
import { commandOf, passwordOf, prefix, put, range, transactionOf, UsersStage } from "./users-stage.ts";

// Goal: the holes that other databases had in their access control are closed here. A title names the advisory or the lesson.
// Method: whole servers in virtual time, and requests that no client library would send.

const stage = new UsersStage();
/** May read and write "app/", write "drop/", and read the one key "one". */
let app: RawClient;
/** The lease of the key "secret". */
const lease = "00000000000000aa";
const secret = toUtf8("secret");
const ask = (client: RawClient, number: number, options = 0) =>
  stage.status(client.call(number, 5000, () => {}, options));

beforeAll(async () => {
  await stage.start();
  app = await stage.add(
    "app",
    ["readwrite", prefix("app/")],
    ["write", prefix("drop/")],
    ["read", range("one", "one\0")],
  );
  await stage.run(stage.root, [
    { type: "grant", lease, ttlMs: 600_000 },
    put("secret", { lease }),
    put("drop/a"),
  ]);
});
afterAll(() => stage.world.stop());

test("CVE-2026-33413: members, status, leases and compaction are closed to a stranger, on every node", async () => {
  for (const machine of stage.world.machines) {
    const stranger = stage.stranger(machine);
    const statuses = [
      await ask(stranger, method.members, mayForward),
      await ask(stranger, method.members),
      await ask(stranger, method.status),
      await stage.run(stranger, [{ type: "grant", lease: "00000000000000bb", ttlMs: 1000 }]),
      await stage.run(stranger, []),
      await stage.status(stranger.range(leasesRead(), isStale)),
      await stage.status(stranger.propose(renewCommand([lease]), mayForward)),
      await stage.status(stranger.propose(compactCommand(0, 0), mayForward)),
      await stage.status(stranger.get("secret")),
    ];
    expect(new Set(statuses)).toEqual(new Set(["ErrUnauthenticated"]));
  }
});

test("CVE-2026-33343: a nested transaction is checked at every depth", async () => {
  let allowed = put("app/a");
  let forbidden: TxnOperation = { type: "get", key: secret };
  for (let depth = 2; depth <= 8; depth++) {
    allowed = { type: "transaction", transaction: transactionOf([allowed]) };
    forbidden = { type: "transaction", transaction: transactionOf([forbidden]) };
    expect([await stage.run(app, [allowed]), await stage.run(app, [forbidden])]).toEqual([
      "OK",
      "ErrPermission",
    ]);
  }
});

test("lesson: the comparisons and both branches are checked, also the branch that does not run", async () => {
  expect(await stage.run(app, { ifFalse: [put("secret")] })).toBe("ErrPermission");
  for (const keys of [secret, range("app/")])
    expect(
      await stage.run(app, { comparisons: [{ subject: "count", relation: "equal", keys, operand: 1 }] }),
    ).toBe("ErrPermission");
});

test("CVE-2026-44283, lesson: a previous value is a read, and so is the sum of an addition", async () => {
  const key = toUtf8("drop/a");
  for (const returnsPrevious of [true, false]) {
    const operations: TxnOperation[] = [
      put("drop/a", { returnsPrevious }),
      { type: "delete", key, returnsPrevious },
      { type: "delete-range", range: prefix("drop/"), returnsPrevious },
    ];
    for (const operation of operations)
      expect(await stage.run(app, [operation])).toBe(returnsPrevious ? "ErrPermission" : "OK");
  }
  const { text } = await stage.answered(app.propose(commandOf([{ type: "add", key, by: 0n }])));
  expect(text).toBe('Permission denied: the user "app" does not have permission to read the key "drop/a"');
});

test("CVE-2026-44283: a put in a transaction cannot use the lease of forbidden keys", async () => {
  expect(await stage.run(app, [put("app/a", { lease })])).toBe("ErrPermission");
});

test("CVE-2023-32082: a lease does not show the names of forbidden keys", async () => {
  const own = "00000000000000a0";
  await stage.run(app, [{ type: "grant", lease: own, ttlMs: 60_000 }, put("app/own", { lease: own })]);
  expect(fromUtf8((await stage.answered(app.range(leaseKeysRead(own)))).payload)).toContain("app/own");
  const start = Uint8Array.fromHex(own);
  const beyond = [undefined, Uint8Array.of(1)].map((end) => ({
    ...leaseKeysRead(own),
    keys: { start, end },
  }));
  for (const read of [leaseKeysRead(lease), leasesRead(lease), leasesRead(), leaseKeysRead(""), ...beyond]) {
    const { status, text } = await stage.answered(app.range(read));
    expect(status).toBe("ErrPermission");
    expect(text).not.toContain("secret");
  }
});

test("lesson: revoking and renewing a lease act on its keys", async () => {
  expect(await stage.run(app, [{ type: "revoke", lease }])).toBe("ErrPermission");
  // Both renewals share a log entry. The first one claims the number of root.
  const claimed = app.propose(joinedRenewCommand([{ principal: 1, ids: Uint8Array.fromHex(lease) }]));
  const real = stage.root.propose(renewCommand([lease]));
  expect([...(await stage.answered(claimed)).payload]).toEqual([0]);
  expect((await stage.answered(real)).payload).toEqual(encoded((writer) => writer.varint(600_000)));
});

test("lesson: a range is checked as it is read, with an open, empty or inverted end", async () => {
  for (const keys of [
    range("one"),
    range("app/"),
    range("app/", "app0\0"),
    range("", "app0"),
    prefix("one"),
  ]) {
    expect(await stage.status(app.range({ keys, reads: "count" }))).toBe("ErrPermission");
    expect(await stage.run(app, [{ type: "delete-range", range: keys, returnsPrevious: false }])).toBe(
      "ErrPermission",
    );
  }
  expect(await stage.status(app.range({ keys: [toUtf8("one"), secret] }))).toBe("ErrPermission");
  expect(await stage.status(app.range({ keys: [secret], reads: "versions" }))).toBe("ErrPermission");
  for (const keys of [range("one", "\0"), range("one", ""), range("z", "a"), range("secret", "secret")]) {
    const deletion = commandOf([{ type: "delete-range", range: keys, returnsPrevious: true }]);
    for (const reply of [app.range({ keys }), app.range({ keys, isReverse: true }), app.propose(deletion)]) {
      expect(await stage.status(reply)).toBe("OK");
      expect(fromUtf8(reply.payload)).not.toContain("secret");
    }
  }
});

test("lesson: administration is denied by default, also through a follower", async () => {
  for (const client of [app, await stage.as("app", stage.follower)]) {
    for (const number of [
      method.changeMembers,
      method.transferLeader,
      method.openSnapshot,
      method.readSnapshot,
    ])
      expect(await ask(client, number, mayForward)).toBe("ErrPermission");
    expect(await stage.status(client.call(method.hashPassword, 5000, (body) => body.text("a")))).toBe(
      "ErrPermission",
    );
    for (const command of [
      compactCommand(0, 0),
      usersCommand({ type: "grant-role", user: "app", role: "admin" }),
    ])
      expect(await stage.status(client.propose(command, mayForward))).toBe("ErrPermission");
    expect(await ask(client, method.members, mayForward)).toBe("OK");
  }
});

test("CVE-2026-33186: no number of a method leads around the check", async () => {
  const stranger = stage.stranger();
  const replies = Array.from({ length: 256 }, (_, number) => stranger.call(number, 5000, () => {}));
  for (const reply of replies) await stage.answered(reply);
  const open = replies.flatMap(({ status }, number) => (status === "OK" ? [methodName(number)] : []));
  // A Watch without orders opens nothing.
  expect(open).toEqual(["KVServer.IsLeader", "KVServer.Watch", "KVServer.Users"]);
  expect(JSON.parse(replies[method.users]!.value!)).toEqual({
    isEnabled: true,
    user: "",
    isComplete: false,
    users: [],
    roles: [],
  });
});

test("a client cannot claim another user, neither in a command nor as a forwarded request", async () => {
  const forged = encoded((writer) =>
    encodeCommand(writer, { ...decodeCommand(commandOf([put("secret")])), ...clusterLogin }),
  );
  expect(await stage.status(app.propose(forged))).toBe("ErrPermission");
  expect((await stage.answered(app.propose(forged, isForwarded))).text).toContain("only a member forwards");
});

test("lesson, etcd 13300: changes of other users and of roles end no token", async () => {
  const token = await stage.tokenOf("app");
  await stage.add("other");
  await stage.change(
    { type: "grant-role", user: "app", role: "other" },
    { type: "delete-user", user: "other" },
  );
  expect(await stage.run(await stage.as(token, stage.follower), [put("app/b")])).toBe("OK");
});

test("GHSA-xg4h-6gfc-h4m8: the permission for one key does not open a watch from that key on", async () => {
  const client = stage.library("app");
  const wide = stage.world.wait(Array.fromAsync(client.watch({ start: "one", from: 1 })));
  expect(await wide.catch((error) => error.code)).toBe("ErrPermission");
  await stage.world.wait(client.close());
});

test("lesson: an open watch ends with its permission, before the event of the next log entry", async () => {
  await stage.add("watcher", ["read", prefix("w/")]);
  const clients = stage.world.machines.map((machine) => stage.library("watcher", machine));
  const seen: string[] = [];
  const ends = clients.map(async (client) => {
    try {
      for await (const { events } of client.watch({ prefix: "w/", from: 1 }))
        seen.push(...events.map(({ keyText }) => keyText));
    } catch (error) {
      seen.push((error as KVError).code);
    }
    await client.close();
  });
  stage.root.put("w/before", "");
  await stage.world.until(() => seen.length === 3, "all watches run");
  await stage.world.run(50);
  stage.root.propose(usersCommand({ type: "revoke-role", user: "watcher", role: "watcher" }));
  stage.root.put("w/after", "");
  await stage.world.wait(Promise.all(ends));
  expect(seen).toEqual([...Array(3).fill("w/before"), ...Array(3).fill("ErrPermission")]);
});

test("GO-2026-4533, lesson: before a login, a large request is refused unread", async () => {
  const client = stage.stranger();
  // These bytes are no command. A server that had read them would say so.
  const large = new Uint8Array(1 << 20);
  expect(await stage.status(client.propose(large))).toBe("ErrUnauthenticated");
  expect(await stage.status(stage.login(passwordOf("app"), client))).toBe("OK");
  expect(await stage.status(client.propose(large))).toBe("NoKeyValue");
});

test("lesson: a connection without a login has a deadline", async () => {
  const stranger = stage.stranger();
  const { lines } = stage.world.leader!;
  const closed = () => lines.filter((line) => line.includes("has not logged in")).length;
  for (let second = 0; second < 12; second++) {
    await ask(stranger, method.isLeader);
    await stage.world.run(1000);
  }
  expect(closed()).toBeGreaterThan(0);
  expect(await stage.status(app.get("app/a"))).toBe("OK");
});
