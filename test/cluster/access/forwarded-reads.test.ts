import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { mayForward, withLife } from "../../../src/rpc/request.ts";
import { decodeKeyRecord } from "../../../src/wire/key-record.ts";
import { quickHash } from "../../support/simulated/quick-passwords.ts";
import { commandOf } from "../../support/state/timed-replica.ts";
import { passwordOf, prefix, put, UsersStage } from "./users-stage.ts";

// Goal: a follower that is behind lets the leader answer a read, and the user gets what the leader would have told them.

const get = (client, key, flags = 0) =>
  client.call(
    method.get,
    5000,
    (body) => {
      body.u8(flags);
      body.bytes(toUtf8(key));
    },
    mayForward,
  );

/** Sends reads while the follower receives no entries. Only the leader knows the key "new". */
async function whileBehind(stage, send) {
  const resume = stage.world.leader.holdTo(stage.follower);
  await stage.run(stage.root, [put("new")]);
  const replies = send();
  for (const reply of replies) await stage.answered(reply);
  resume();
  return replies;
}

test("a forwarded read has the rights of its user", async () => {
  const stage = await new UsersStage().start();
  await stage.add("ann", ["read", prefix("n")]);
  await stage.change({ type: "set-password", user: "ann", hash: quickHash("second") });
  await stage.run(stage.root, [put("secret")]);
  await stage.world.run(100);
  const ann = await stage.as(passwordOf("ann", "second"), stage.follower);
  const replies = await whileBehind(stage, () => [
    get(ann, "new"),
    get(ann, "secret"),
    ann.range({ keys: prefix("n") }, mayForward),
    ann.range({ keys: prefix("s") }, mayForward),
  ]);
  expect(replies.map(({ status }) => status)).toEqual(["OK", "ErrPermission", "OK", "ErrPermission"]);
});

test("a forwarded read returns a value, a record, a missing key, or the oldest revision", async () => {
  const stage = await new UsersStage().start();
  await stage.run(stage.root, [put("old")]);
  await stage.world.wait(stage.library("root").compact());
  const root = await stage.as("root", stage.follower);
  const [value, record, missing, compacted] = await whileBehind(stage, () => [
    get(root, "new"),
    get(root, "new", withLife),
    get(root, "missing"),
    root.range({ revision: 1 }, mayForward),
  ]);
  expect([value.value, missing.status]).toEqual(["value", "ErrNoKey"]);
  expect(decodeKeyRecord(new ByteReader(record.payload))).toMatchObject({ created: 3, count: 1 });
  expect(compacted).toMatchObject({ status: "ErrCompacted", oldestRevision: 2 });
});

test("a transaction that only reads has the rights that its user has at its read index", async () => {
  const stage = await new UsersStage().start();
  await stage.add("ann", ["read", prefix("n")]);
  await stage.world.run(100);
  const ann = await stage.as("ann", stage.follower);
  const read = (key) =>
    ann.call(
      method.propose,
      5000,
      (body) => body.raw(commandOf([{ type: "get", key: toUtf8(key) }])),
      mayForward,
    );
  const replies = await whileBehind(stage, () => [read("new"), read("secret")]);
  // Without a heartbeat between them, the two pauses would add up to an election timeout.
  await stage.world.run(100);
  const resume = stage.world.leader.holdTo(stage.follower);
  await stage.change({ type: "revoke-role", user: "ann", role: "ann" });
  const late = read("new");
  await stage.world.run(20);
  resume();
  await stage.answered(late);
  expect([...replies, late].map(({ status }) => status)).toEqual(["OK", "ErrPermission", "ErrPermission"]);
});
