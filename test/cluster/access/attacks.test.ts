/** Goal: requests that no client of kvraft sends neither stop a node nor show forbidden data. */

import { expect, test } from "bun:test";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { isStale } from "../../../src/rpc/request.ts";
import { usersCommand } from "../../../src/wire/command.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { decodePage, decodeRangeRead, type RangeRead } from "../../../src/wire/range-read.ts";
import { prefix, put, UsersStage } from "./users-stage.ts";

test("a name that is not UTF-8 does not reach the log, where it would stop every node", async () => {
  const stage = await new UsersStage(1).start();
  const role = "~".repeat(100);
  const statuses = [];
  for (const change of [
    { type: "add-role", role },
    { type: "grant-role", user: "root", role },
  ] as const) {
    const command = usersCommand(change).fill(0xff, -role.length);
    statuses.push(await stage.status(stage.root.propose(command)));
  }
  expect(statuses).toEqual(["NoKeyValue", "NoKeyValue"]);
});

test("the cursor of a page does not name forbidden keys that have left a lease", async () => {
  const stage = await new UsersStage(1).start();
  const spy = await stage.add("spy", ["read", prefix("open/")]);
  const lease = "00000000000000ff";
  const hidden = ["a/hidden1", "a/hidden2", "z/hidden1", "z/hidden2"];
  const keys = [...hidden, "open/2", "open/1"].map((key) => put(key, { lease }));
  expect(await stage.run(stage.root, [{ type: "grant", lease, ttlMs: 60_000 }, ...keys])).toBe("OK");
  expect(
    await stage.run(
      stage.root,
      hidden.map((key) => put(key)),
    ),
  ).toBe("OK");
  const listed = async () => {
    const names: string[] = [];
    const keys = rangeOfPrefix(Uint8Array.fromHex(lease));
    let read: Partial<RangeRead> | undefined = { reads: "lease-keys", bytesMax: 1, keys };
    while (read !== undefined) {
      const { status, payload } = await stage.answered(spy.range(read));
      expect(status).toBe("OK");
      expect(fromUtf8(payload)).not.toContain("hidden");
      const { rows, next } = decodePage(new ByteReader(payload), "keys");
      names.push(...rows.map(({ key }) => fromUtf8(key)));
      read = next && decodeRangeRead(new ByteReader(next));
    }
    return names;
  };
  expect(await listed()).toEqual(["open/1", "open/2"]);
  expect(await stage.run(stage.root, [{ type: "revoke", lease }])).toBe("OK");
  expect(await listed()).toEqual([]);
});

test("a node that restarts after a crash, without a leader, has not forgotten that users are on", async () => {
  const stage = await new UsersStage().start();
  const { world, follower } = stage;
  await stage.run(stage.root, [put("secret")]);
  await stage.change({ type: "disable" });
  await world.run(300);
  await follower.stop();
  follower.start();
  await world.run(1500);
  await stage.change({ type: "enable" });
  await world.run(1200);
  const steal = () => stage.status(stage.stranger(follower).range({ keys: [toUtf8("secret")] }, isStale));
  expect(await steal()).toBe("ErrUnauthenticated");
  for (const machine of world.machines) machine.crash("kept");
  follower.start();
  await world.run(500);
  expect(await steal()).toBe("ErrUnauthenticated");
});

test("a change of the members that still waits is refused when its administrator has been deleted", async () => {
  const stage = await new UsersStage(1).start();
  const { world, root } = stage;
  const ann = await stage.add("ann");
  await stage.change({ type: "grant-role", user: "ann", role: "admin" });
  const learner = world.add();
  learner.join(world.leader!);
  await world.run(1500);
  const members = async (): Promise<{ nodeId: string; role: string }[]> =>
    JSON.parse((await stage.answered(root.call(method.members, 5000, () => {}))).value!).members;
  const { nodeId } = (await members()).find(({ role }) => role === "learner")!;
  // The leader waits for a sign of life from the learner before it makes the change.
  learner.mute(true);
  const change = { promote: [{ nodeId, address: "" }], remove: [], replace: [] };
  const promotion = ann.call(method.changeMembers, 5000, (body) =>
    adminCalls.changeMembers.request.write(body, change),
  );
  await world.run(20);
  await stage.change({ type: "delete-user", user: "ann" });
  expect(promotion.status).toBeUndefined();
  learner.mute(false);
  expect(await stage.status(promotion)).toBe("ErrUnauthenticated");
  expect((await members()).map(({ role }) => role).sort()).toEqual(["learner", "voter"]);
  await world.stop();
});
