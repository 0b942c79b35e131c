import { expect, test } from "bun:test";
import { defaultLimits } from "../../../src/config/defaults.ts";
import { method } from "../../../src/rpc/method.ts";
import { isStale } from "../../../src/rpc/request.ts";
import type { RawReply } from "../service/raw-client.ts";
import { prefix, UsersStage } from "./users-stage.ts";

test("a server that joins fetches users, roles and signing keys with the state", async () => {
  const stage = await new UsersStage(1).start({
    limits: { ...defaultLimits, memtableBytes: 4096, segmentBytes: 8192, logTailEntries: 1, logTailBytes: 1 },
  });
  const { world, root } = stage;
  await stage.add("app", ["read", prefix("app/")]);
  const token = await stage.tokenOf("app");
  const status = async () =>
    JSON.parse((await stage.answered(root.call(method.status, 5000, () => {}))).value!);
  const { lastIndex } = await status();
  for (let count = 0; count < 60; count++) await stage.answered(root.put(`key ${count}`, "x".repeat(1000)));
  expect((await status()).firstIndex).toBeGreaterThan(lastIndex);
  const joiner = world.add();
  joiner.join(world.leader!);
  await world.run(1500);
  const client = await stage.as(token, joiner);
  expect(await stage.status(client.range({ keys: prefix("app/") }, isStale))).toBe("OK");
  expect(await stage.status(client.range({}, isStale))).toBe("ErrPermission");
  await world.stop();
});

test("a server that joins shows nothing to strangers while it applies entries from a time without users", async () => {
  const stage = await new UsersStage(1).start();
  const { world, root } = stage;
  await stage.change({ type: "disable" });
  for (let count = 0; count < 40; count++)
    await stage.answered(root.put(`key ${count}`, "x".repeat(500_000)));
  await stage.change({ type: "enable" });
  const joiner = world.add();
  joiner.join(world.leader!);
  await world.until(
    () => joiner.lines.some((line) => line.includes("is a learner")),
    "the server has joined",
  );
  const replies: RawReply[] = [];
  const stranger = stage.stranger(joiner);
  for (let ms = 0; ms < 600; ms += 3) {
    replies.push(stranger.range({ keys: prefix("none/") }, isStale));
    replies.push(stranger.range({ keys: prefix("none/"), revision: 1 }));
    replies.push(stranger.call(method.openSnapshot, 5000, (body) => body.u8(0)));
    await world.run(3);
  }
  await stage.answered(replies.at(-1)!);
  expect(new Set(replies.map(({ status }) => status))).toEqual(
    new Set(["ErrWrongLeader", "ErrUnauthenticated"]),
  );
  await world.stop();
});
