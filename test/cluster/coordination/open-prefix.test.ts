// Goal: a view of some keys reaches the keys of others only if the program has asked for that.
import { expect, test } from "bun:test";
import { z } from "zod";
import { KvraftClusterLevel } from "../../../src/client/level/cluster-level.ts";
import { errorOf, onStage } from "./stage.ts";

test(
  "a prefix that ends in a letter or a digit needs openPrefix",
  onStage(async ({ client, world }) => {
    await client.put("tenant10/a", "1");
    const counts = [
      (prefix, options) => client.namespace(prefix, options).count(),
      (prefix, options) => client.namespace(Buffer.from(prefix), options).count(),
      (prefix, options) => client.namespace("").namespace(prefix, options).count(),
      (prefix, options) => client.namespace(prefix, options).transact((tx) => tx.count()),
      (prefix, options) => client.collection(prefix, options).count(),
      (prefix, options) => client.collection(prefix, z.number(), options).count(),
      (prefix, options) => client.namespace("").collection(prefix, undefined, options).count(),
      (prefix, options) => client.transact((tx) => tx.namespace(prefix, options).count()),
      async (prefix, options) =>
        (await new KvraftClusterLevel(client, { env: world, prefix, ...options }).keys().all()).length,
    ];
    for (const count of counts) {
      const error = await errorOf((async () => count("tenant1"))());
      expect(error.message).toMatch(/"tenant10\/a".*"tenant1\/".*{openPrefix: true}/);
      expect([await count("tenant1/"), await count("tenant1", { openPrefix: true })]).toEqual([0, 1]);
    }
    expect(await client.namespace(Uint8Array.of(0, 0, 0, 0x31)).count()).toBe(0);
  }),
);

test(
  "clear() of a Level database deletes all keys of the cluster only with the empty prefix",
  onStage(async ({ client, world }) => {
    const db = new KvraftClusterLevel(client, { env: world });
    await db.sublevel("own").put("a", "1");
    await client.batch(["a", "b", "c"].map((key) => ({ type: "put", key, value: "" })));
    for (const options of [undefined, { reverse: true }, { gte: "" }])
      expect((await errorOf(db.clear(options))).message).toContain("would delete all keys of the cluster");
    await db.sublevel("own").clear();
    await db.clear({ gt: "b" });
    expect(await db.keys().all()).toEqual(["a", "b"]);
    await new KvraftClusterLevel(client, { env: world, prefix: "" }).clear();
    expect(await client.count()).toBe(0);
  }),
);
