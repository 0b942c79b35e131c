import { expect, test } from "bun:test";
import { formatAddress } from "../../../src/address/address.ts";
import { PasswordUses } from "../../../src/service/access/password-uses.ts";
import { checkChange } from "../../../src/standby/admission.ts";
import { usersCommand } from "../../../src/wire/command.ts";
import { passwordsLevel } from "../../../src/wire/feature-level.ts";
import { decodeUserRow, encodeUserRow, keyOfUserRow } from "../../../src/wire/users/user-rows.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";
import { errorOf } from "../coordination/stage.ts";
import { alice, root, withUsers } from "./client-stage.ts";
import { passwordOf, UsersStage } from "./users-stage.ts";

const newer = { ...alice, password: "the newer secret" };
const codeOf = async (call) => (await errorOf(call)).code;

test(
  "both passwords work during a rotation, and its finish ends only the logins and tokens of the older one",
  withUsers(async ({ admin, as, world }) => {
    const running = as(alice);
    const olderToken = (await running.auth.login(alice.user, alice.password)).token;
    const lock = await running.lock("shop/lock", { ttlMs: 2000 });
    const watch = running.watch({ prefix: "shop/a" });
    await watch.started;
    const events = watch[Symbol.asyncIterator]();

    await admin.users.rotatePassword(alice.user, newer.password);
    expect(await admin.users.show(alice.user)).toMatchObject({ isRotating: true });
    const moved = as(newer);
    const newerToken = (await moved.auth.login(newer.user, newer.password)).token;
    const lateToken = (await moved.auth.login(alice.user, alice.password)).token;
    await new Promise((resolve) => world.clock.after(5000, resolve));
    await moved.put("shop/a", "1");
    expect((await events.next()).done).toBe(false);
    const older = [running, as(alice), as({ token: olderToken }), as({ token: lateToken })];
    for (const client of older) await client.put("shop/b", "1", { whileHeld: lock });
    await lock.release();

    await admin.users.finishRotation(alice.user);
    for (const client of [...older, as(alice)])
      expect(await codeOf(client.get("shop/a"))).toBe("ErrUnauthenticated");
    expect(await codeOf(events.next())).toBe("ErrUnauthenticated");
    for (const client of [moved, as(newer), as({ token: newerToken })]) await client.put("shop/c", "1");
    expect(await codeOf(admin.users.finishRotation(alice.user))).toBe("ErrUsers");
  }, 3),
);

test(
  "a second rotation must say that it replaces the newer password, and a new password ends both",
  withUsers(async ({ admin, as }) => {
    const third = { ...alice, password: "the third secret" };
    await admin.users.rotatePassword(alice.user, newer.password);
    expect(await codeOf(admin.users.rotatePassword(alice.user, third.password))).toBe("ErrUsers");
    const moved = as(newer);
    await moved.get("shop/a");
    await admin.users.rotatePassword(alice.user, third.password, { replace: true });
    expect(await codeOf(moved.get("shop/a"))).toBe("ErrUnauthenticated");
    const clients = [as(alice), as(third)];
    for (const client of clients) await client.get("shop/a");
    await admin.users.setPassword(alice.user, "the last secret");
    for (const client of clients) expect(await codeOf(client.get("shop/a"))).toBe("ErrUnauthenticated");
    expect(
      await codeOf(as({ ...alice, password: "the last secret" }).users.rotatePassword(alice.user, "x")),
    ).toBe("ErrPermission");
  }),
);

test.each([false, true])("of two simultaneous rotations, only one succeeds (replace: %p)", (replace) =>
  withUsers(async ({ admin, as }) => {
    if (replace) await admin.users.rotatePassword(alice.user, newer.password);
    const passwords = ["one secret", "another secret"];
    const results = await Promise.allSettled(
      passwords.map((password) => as(root).users.rotatePassword(alice.user, password, { replace })),
    );
    expect(results.flatMap(({ reason }) => reason ?? [])).toMatchObject([
      { code: "ErrUsers", message: expect.stringContaining("meanwhile") },
    ]);
    const accepted = passwords[results.findIndex(({ status }) => status === "fulfilled")];
    for (const password of [alice.password, accepted]) await as({ ...alice, password }).get("shop/a");
  }, 3)(),
);

test("the uses of the older password come from all members, and a stopped or an older one is named", async () => {
  const stage = new UsersStage(5);
  const { world } = stage;
  const [old] = world.machines;
  old.level = passwordsLevel;
  await stage.start();
  const [stopped, used] = world.machines.filter((machine) => machine !== old && machine !== world.leader);
  await stage.change({ type: "add-user", user: "job", hash: quickHash("older") });
  await stage.as(passwordOf("job", "older"), used);
  const { users } = stage.library("root");
  await world.wait(users.rotatePassword("job", "newer"));
  await stage.as(passwordOf("job", "newer"));
  await world.wait(stopped.stop());
  const { members } = await world.wait(users.olderPassword("job"));
  expect(members.map(({ address }) => address)).toEqual(world.addresses.map(formatAddress));
  expect(members.map(({ error, uses }) => error ?? uses.length)).toEqual(
    world.machines.map((machine) => {
      if (machine === old) return "it is older than version 0.17.0";
      return machine === stopped ? "it is not connected" : Number(machine === used);
    }),
  );
  await world.stop();
});

test("among many hosts, the connected ones and the latest ones are reported", () => {
  let nowMs = 0;
  const uses = new PasswordUses({ wallMs: () => nowMs++ }, { meta: { revision: 0 } });
  const login = { principal: 1, userGeneration: 1 };
  uses.hold(login, "idle:1");
  for (let at = 0; at < 1000; at++) uses.note(login, `${at}:1`);
  const latest = Array.from({ length: 99 }, (_, at) => `${999 - at}`);
  expect(uses.report(1, 1).uses.map(({ host }) => host)).toEqual(["idle", ...latest]);
});

test("a rotation without a check, as 0.16.0 sends it, replaces the newer password at every level", async () => {
  const stage = await new UsersStage(1).start();
  for (const password of ["one secret", "another secret"])
    await stage.change({ type: "rotate-password", user: "root", hash: quickHash(password) });
  await stage.as(passwordOf("root", "another secret"));
  await stage.world.stop();
});

test("below level 10, a rotation works, and a check does not enter the log", async () => {
  const stage = await new UsersStage(1).start({ levelMax: passwordsLevel });
  const checked = usersCommand({
    type: "rotate-password",
    user: "root",
    hash: quickHash("x"),
    generation: 1,
  });
  expect(await stage.status(stage.root.propose(checked))).toBe("ErrLevel");
  const { users } = stage.library("root");
  await stage.world.wait(users.rotatePassword("root", "one secret"));
  await stage.world.wait(users.rotatePassword("root", "another secret", { replace: true }));
  await stage.as(passwordOf("root", "another secret"));
  await stage.world.stop();
});

test(
  "a user changes their own password only with the present one",
  withUsers(async ({ admin, as, client }) => {
    const [own, other] = [as(alice), as(alice)];
    await other.get("shop/a");
    expect(await codeOf(client.users.changeOwnPassword(alice.password, "x"))).toBe("ErrUnauthenticated");
    expect(await codeOf(own.users.changeOwnPassword("wrong", "x"))).toBe("ErrPermission");
    await own.users.changeOwnPassword(alice.password, newer.password);
    await own.put("shop/a", "1");
    expect(await codeOf(other.get("shop/a"))).toBe("ErrUnauthenticated");

    await admin.users.rotatePassword(alice.user, "the third secret");
    expect((await errorOf(own.users.changeOwnPassword(newer.password, "x"))).message).toContain(
      "the older one",
    );
  }, 3),
);

test(
  "of two simultaneous changes of one's own password, one is refused",
  withUsers(async ({ as }) => {
    const results = await Promise.allSettled(
      ["one secret", "another secret"].map((next) => as(alice).users.changeOwnPassword(alice.password, next)),
    );
    expect(results.flatMap(({ reason }) => reason ?? [])).toMatchObject([{ outcome: "refused" }]);
  }, 3),
);

test("the row of a user keeps both passwords, and a standby takes it only from level 9 on", () => {
  const hash = `$2b$04$${"a".repeat(53)}`;
  const user = {
    kind: "user",
    name: "a",
    principal: 1,
    generation: 3,
    hash,
    older: { generation: 2, hash },
    roles: ["r"],
  };
  const [key, value] = [keyOfUserRow(user), encodeUserRow(user)];
  expect(decodeUserRow(key, value)).toEqual(user);
  const change = { kind: "users", rows: [{ key, value }] };
  expect(() => checkChange(change, {}, 8)).toThrow("kvraft upgrade finalize");
  checkChange(change, {}, 9);
});
