// Goal: conditions on numbers and on the number of keys, and counters with bounds, hold among concurrent clients, in the
// library and on the command line.
import { describe, expect, test } from "bun:test";
import { compare, operations } from "../../../src/client/kv-client.ts";
import { minClusterLevel } from "../../../src/wire/feature-level.ts";
import { World } from "../../support/simulated/world.ts";
import { shellOf } from "./shell.ts";
import { errorOf, onStage } from "./stage.ts";

const holds = async (space, condition) => (await space.transaction().if(condition).then()).isTrue;

describe("the library", () => {
  test(
    "50 callers on two clients take exactly 20 seats and 3 slots",
    onStage(async ({ client, program }) => {
      const spaces = [client, (await program()).client].map((each) => each.namespace("n/"));
      await client.put("slots/outside", "");
      const all = (work) => Promise.all(Array.from({ length: 50 }, (_, at) => work(spaces[at % 2], at)));
      const seats = await all((space) => space.increment("seats", 1, { max: 20 }).catch(({ code }) => code));
      expect(new Set(seats.filter((seat) => seat !== "ErrOutOfBounds")).size).toBe(20);
      const hasRoom = compare.keysOf({ prefix: "slots/" }).isLess(3);
      await all((space, at) =>
        space
          .transaction()
          .if(hasRoom)
          .then(operations.put(`slots/${at}`, "")),
      );
      const hasStock = compare.numberOf("seats").isGreater(5);
      await all((space) => space.transaction().if(hasStock).then(operations.add("seats", -6)));
      expect([await client.get("n/seats"), await client.count({ prefix: "n/slots/" })]).toEqual(["2", 3]);
    }, 3),
  );

  test(
    "a sum beyond a bound, or text that is no number, fails the whole transaction",
    onStage(async ({ client }) => {
      const revision = await client.put("text", "1.5");
      const order = operations.put("order", "1");
      const failures = [
        client.transaction().then(order, operations.add("stock", -1, { min: 0 })),
        client.increment("stock", 2, { max: 1, ttlMs: 1000 }),
        client.transaction().if(compare.numberOf("text").isNot(0)).then(order).else(order),
      ];
      const errors = await Promise.all(failures.map(errorOf));
      expect(errors.map(({ outcome, code }) => `${outcome} ${code}`)).toEqual([
        "done ErrOutOfBounds",
        "done ErrOutOfBounds",
        "done ErrNotNumber",
      ]);
      expect(errors[1]).toMatchObject({ key: "stock", message: expect.stringMatching(/above max 1$/) });
      expect((await errorOf(client.increment("text"))).message).toContain('increment "text"');
      expect(await client.put("next", "")).toBe(revision + 1);
    }),
  );

  test(
    "a count skips expired keys, stops when its answer is certain, and is bounded like other visits",
    onStage(async ({ client, sleep }) => {
      for (const prefix of ["k/a", "k/b"])
        await client.batch(
          Array.from({ length: 6000 }, (_, at) => ({ type: "put", key: prefix + at, value: "" })),
        );
      const keys = compare.keysOf({ prefix: "k/" });
      expect([await holds(client, keys.isLess(3)), await holds(client, keys.isGreater(9000))]).toEqual([
        false,
        true,
      ]);
      expect((await errorOf(holds(client, keys.is(12_000)))).code).toBe("ErrTooMuch");
      await client.put("t/1", "", { ttlMs: 20 });
      await sleep(21);
      expect(await holds(client, compare.keysOf({ prefix: "t/" }).is(0))).toBe(true);
    }),
  );

  test(
    "ambiguous conditions and impossible bounds are TypeErrors",
    onStage(async ({ client }) => {
      const cases = [
        [() => compare.valueOf("a").isGreater("10"), /compare.numberOf.*compare.bytesOf/],
        [() => compare.countOf({ prefix: "a" }).isLess(3), /compare.keysOf.*compare.versionOf/],
        [() => compare.keysOf("a"), /as a range/],
        [() => compare.numberOf("a").is(1.5), /Cannot compare with 1.5/],
        [() => operations.add("a", 1, { min: 2, max: 1 }), /min is 2/],
        [() => operations.add("a", 1, { max: null }), /Cannot set max/],
        [() => operations.add("a", 1, { maximum: 1 }), /min, max/],
      ];
      for (const [make, text] of cases) expect(make).toThrow(text);
      expect((await errorOf(client.increment("a", 1, { limit: 3 }))).message).toContain("min, max");
      await client.put("a", "5");
      expect(await holds(client, compare.bytesOf("a").isGreater("10"))).toBe(true);
      expect(await holds(client, compare.versionOf({ prefix: "a" }).isLess(3))).toBe(true);
    }),
  );
});

describe("the command line", () => {
  test(
    "increment obeys its bounds, and counts within a fixed window",
    onStage(async (stage) => {
      const run = shellOf(stage);
      const attempts = [
        () => run("increment a --max 2 --ttl 1s"),
        () => run("txn", "increment b --max 2 --ttl 1s"),
      ];
      for (const attempt of attempts) {
        const answers = [];
        for (const pauseMs of [600, 0, 500, 0]) {
          const { status, out } = await attempt();
          answers.push(`${status} ${out.trim()}`);
          await stage.sleep(pauseMs);
        }
        expect(answers).toEqual(["0 1", "0 2", "1 ", "0 1"]);
      }
      expect(await run("increment c -5 --min -5")).toMatchObject({ status: 0, out: "-5\n" });
      expect(await run("increment c -1 --min -5")).toMatchObject({
        status: 1,
        err: expect.stringContaining('increment "c", and nothing was changed: the sum would be below min -5'),
      });
      for (const flags of ["--min 2 --max 1", "--max x", "--ttl keep"])
        expect((await run(`increment c ${flags}`)).status).toBe(2);
    }),
  );

  test(
    "the TTL of an increment in a transaction is for a key without a lease",
    onStage(async (stage) => {
      const { client } = stage;
      await client.put("leased", "1", { lease: await client.leases.grant({ ttlMs: 60_000 }) });
      await client.put("plain", "1");
      await shellOf(stage)("txn", "increment leased --ttl 1s\nincrement plain --ttl 1s");
      await stage.sleep(1100);
      expect([await client.get("leased"), await client.get("plain")]).toEqual(["2", undefined]);
    }),
  );

  test(
    "delete --if-revision removes only the version that it names",
    onStage(async (stage) => {
      const [run, { client }] = [shellOf(stage), stage];
      const [old, present] = [await client.put("a", "1"), await client.put("a", "2")];
      for (const keys of ["a b", "--prefix a"])
        expect((await run(`delete --if-revision ${present} ${keys}`)).status).toBe(2);
      expect([(await run(`delete --if-revision ${old} a`)).status, await client.get("a")]).toEqual([1, "2"]);
      expect(await run(`delete --if-revision ${present} a`)).toMatchObject({ status: 0, out: "1\n" });
      expect([(await run(`delete --if-revision ${present} a`)).status, await client.get("a")]).toEqual([
        1,
        undefined,
      ]);
    }),
  );
});

test("below level 9, the new forms fail with ErrLevel, and conditions still pay for values", async () => {
  const world = new World(1, 1);
  for (const machine of world.machines) machine.start({ levelMax: minClusterLevel });
  const client = world.client();
  const run = async () => {
    const revision = await client.put("a", "5");
    const inner = client.transaction().if(compare.keysOf({}).is(1)).then();
    const calls = [
      holds(client, compare.numberOf("a").is(5)),
      client.transaction().then(operations.put("b", ""), operations.transaction(inner)),
      client.increment("a", 1, { max: 9 }),
    ];
    for (const { code } of await Promise.all(calls.map(errorOf))) expect(code).toBe("ErrLevel");
    expect(await holds(client, compare.bytesOf("a").isGreater("10"))).toBe(true);
    expect(await holds(client, compare.versionOf({}).isLess(3))).toBe(true);
    expect(await client.put("large", new Uint8Array(1_000_000))).toBe(revision + 1);
    const often = Array.from({ length: 70 }, () => compare.exists("large"));
    const { code, message } = await errorOf(
      client
        .transaction()
        .if(...often)
        .then(operations.add("a")),
    );
    expect([code, message]).toEqual(["ErrTooMuch", expect.stringContaining("64 MiB of stored values")]);
  };
  await world.wait(run());
});
