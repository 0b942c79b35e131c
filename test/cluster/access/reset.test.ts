import { expect, test } from "bun:test";
import { replaceFile } from "../../../src/env/disk/replace-file.ts";
import type { Env } from "../../../src/env/env.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { names } from "../../../src/offline/layout.ts";
import { writeResetMark } from "../../../src/offline/reset-mark.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { usersCommand } from "../../../src/wire/command.ts";
import { clusterLogin } from "../../../src/wire/users/login.ts";
import { UsersStage } from "./users-stage.ts";

const path = `data/${names.authReset}`;

test("a mark on one follower switches users off on all nodes, once, and only while it is fresh", async () => {
  const stage = await new UsersStage().start();
  const { world, follower } = stage;
  const token = await stage.tokenOf("root");
  const restart = async (mark: Uint8Array, line: string) => {
    await follower.stop();
    replaceFile(follower.disk, "data", names.authReset, mark);
    follower.start();
    await world.until(() => follower.lines.some((each) => each.includes(line)), line);
    expect(follower.disk.exists(path)).toBe(false);
    return stage.status(stage.stranger().get("a"));
  };
  const env = { disk: follower.disk, clock: world.clock, random32: () => 7 } as unknown as Env;
  await follower.stop();
  expect(() => writeResetMark(env, "elsewhere")).toThrow("there is no such directory");
  writeResetMark(env, "data");
  const mark = follower.disk.read(path)!;
  expect(await restart(mark, "Authentication is disabled after a reset")).toBe("ErrNoKey");
  const chosenKey = usersCommand({ type: "add-signing-key", secret: new Uint8Array(32) });
  expect(await stage.status(stage.stranger().propose(chosenKey))).toBe("ErrPermission");

  await stage.change({ type: "enable" });
  expect(await stage.status(stage.login(token))).toBe("ErrUnauthenticated");
  // The mark is back, as after a power cut before its removal was durable.
  expect(await restart(mark, "was done before")).toBe("ErrUnauthenticated");
  for (const text of ["", `${"a".repeat(16)} ${world.clock.wallMs() - 3_700_000}\n`])
    expect(await restart(toUtf8(text), "is ignored")).toBe("ErrUnauthenticated");
  await stage.as(await stage.tokenOf("root"), follower);
  await world.stop();
});

test("a reset ends a call that may outlive its token, also if authentication is enabled again at once", async () => {
  const stage = await new UsersStage(1).start();
  const { logins, db, authorizer } = stage.world.leader.server.services.member;
  const token = await stage.tokenOf("root");
  // This is the login of a watch through etcd's API.
  const login = {
    ...(await new Promise((done) => logins.login(token, {}, done))).login,
    expiresMs: undefined,
  };
  expect(authorizer.rightsOf(login).is("user")).toBe(true);
  const caller = { source: ownSource, login: clusterLogin, timeoutMs: 5000, isGone: false };
  for (const change of [{ type: "reset", id: "a".repeat(16) }, { type: "enable" }])
    await stage.world.wait(db.changeUsers(caller, change));
  expect(authorizer.rightsOf(login).is("user")).toBe(false);
  await stage.world.stop();
});
