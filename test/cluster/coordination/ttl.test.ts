import { expect, test } from "bun:test";
import { operations } from "../../../src/client/kv-client.ts";
import { ttlMsMax } from "../../../src/wire/state-limits.ts";
import { errorOf, onStage } from "./stage.ts";

test(
  "each kind of put gives a key a time to live in milliseconds, without a lease",
  onStage(async ({ client, sleep }) => {
    const life = { ttlMs: 300 };
    await client.put("a", "1", life);
    await client.putIfAbsent("b", "1", life);
    await client.putIfRevision("c", "2", await client.put("c", "1"), life);
    await client.put("d", "1");
    await client.compareAndSet("d", "1", "2", life);
    await client.batch([{ type: "put", key: "e", value: "1", ...life }]);
    await client
      .transaction()
      .then(operations.put("f", "1", life), operations.add("g"), operations.expire("g", 300));
    await sleep(200);
    expect([await client.count(), await Array.fromAsync(client.leases.list())]).toEqual([7, []]);
    await sleep(300);
    expect(await client.count()).toBe(0);
  }),
);

test(
  "each kind of read tells the remaining time by the clock of the cluster",
  onStage(async ({ client, sleep }) => {
    await client.put("a", "1", { ttlMs: 1000 });
    await sleep(400);
    const { results } = await client
      .transaction()
      .then(operations.get("a"), operations.range({ prefix: "a" }));
    const records = [
      await client.getRecord("a"),
      (await client.getStale("a")).value,
      ...(await client.getMany(["a"])),
      ...(await Array.fromAsync(client.scan())),
      results[0],
      ...results[1].records,
    ];
    expect(records.map((record) => Math.round(record!.remainingMs! / 200))).toEqual([3, 3, 3, 3, 3, 3]);
    await client.put("a", "2");
    expect(Object.keys((await client.getRecord("a"))!)).toEqual(["value", "created", "modified", "count"]);
  }),
);

test(
  "expire and persist keep the value and the lease, and report a missing key",
  onStage(async ({ client, sleep }) => {
    const lease = await client.leases.grant({ ttlMs: 60_000 });
    for (const key of ["a", "b"]) await client.put(key, "1", { lease });
    expect([await client.expire("a", 100), await client.expire("b", 100), await client.persist("a")]).toEqual(
      [true, true, true],
    );
    await sleep(300);
    expect(await client.getMany(["a", "b"])).toMatchObject([{ valueText: "1", lease }, undefined]);
    expect([await client.expire("b", 100), await client.persist("b")]).toEqual([false, false]);
  }),
);

test(
  "update, increment, rename and keep do not make a key live for ever",
  onStage(async ({ client }) => {
    const lease = await client.leases.grant({ ttlMs: 60_000 });
    await client.put("a", "1", { lease, ttlMs: ttlMsMax });
    const { expires } = (await client.getRecord("a"))!;
    await client.update("a", () => "2");
    await client.increment("a");
    await client.put("a", "4", { ttlMs: "keep", lease: "keep" });
    await client.rename("a", "b");
    expect(await client.getRecord("b")).toMatchObject({ expires, lease });
  }),
);

test(
  "a time to live or a lease that is not valid is a TypeError, and nothing is sent",
  onStage(async ({ client }) => {
    const calls = [0, -1, 9, 10.5, ttlMsMax + 1, Number.NaN, Infinity, "10s", null].flatMap((given) => {
      const ttlMs = given as number;
      return [
        client.put("a", "1", { ttlMs }),
        client.expire("a", ttlMs),
        client.lease({ ttlMs }),
        client.leases.grant({ ttlMs }),
        client.lock("a", { ttlMs }),
      ];
    });
    for (const lease of ["", "12", "0".repeat(16), 7, null, {}] as string[])
      calls.push(client.put("a", "1", { lease }));
    calls.push(client.put("a", "1", { ttlMs: 100, expires: 100 }), client.put("a", "1", { expires: -1 }));
    calls.push(
      client.lease(undefined as never),
      client.lock(""),
      client.lock("a", { waitMs: -1 }),
      client.elect("a", 5 as never),
    );
    for (const whileHeld of [null, "a", { key: "a", fence: 0 }, Promise.resolve()] as never[])
      calls.push(client.put("a", "1", { whileHeld }));
    for (const error of await Promise.all(calls.map(errorOf)))
      expect(String(error)).toStartWith("TypeError: Cannot use");
    expect([await client.count(), await Array.fromAsync(client.leases.list())]).toEqual([0, []]);
  }),
);
