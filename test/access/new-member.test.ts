import { expect, test } from "bun:test";
import { defaultLimits } from "../../src/config/config.ts";
import { method } from "../../src/rpc/method.ts";
import { isStale } from "../../src/rpc/request.ts";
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
