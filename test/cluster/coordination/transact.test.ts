import { describe, expect, spyOn, test } from "bun:test";
import { z } from "zod";
import { errorOf, onStage } from "./stage.ts";

const Item = z.object({ count: z.number() });
const fill = (client, prefix, count, options = {}) =>
  client.batch(
    Array.from({ length: count }, (_, at) => ({ type: "put", key: `${prefix}${at}`, value: "" })),
    options,
  );

/** Runs a transaction that reads, lets `interfere` write once, and then writes. Returns the number of attempts. */
async function attemptsOf(client, read, interfere) {
  let attempts = 0;
  await client.transact(async (tx) => {
    await read(tx);
    if (++attempts === 1) await interfere();
    tx.put("result", "");
  });
  return attempts;
}

describe("what a transaction does", () => {
  test(
    "it changes several collections at one revision, and resolves with the function's result",
    onStage(async ({ client }) => {
      const shop = client.namespace(Uint8Array.of(0xfe, 0x2f));
      const [stock, orders] = [shop.collection("stock/", Item), client.collection("orders/", Item)];
      const before = await stock.put("apple", { count: 5 });
      const revisions = [];
      const order = async (tx) => {
        const item = await tx.collection(stock).getEntry("apple");
        expect(item).toEqual({ key: "apple", value: { count: 5 }, revision: before });
        tx.collection(stock).put("apple", { count: item.value.count - 3 }, { replace: true });
        tx.collection(orders).put("7", { count: 3 });
        expect(await tx.collection(orders).count()).toBe(1);
        expect(await tx.getJson("stock/apple")).toEqual({ count: 2 });
        return tx.collection(stock).scan().toArray();
      };
      const result = await shop.transact(order, { onCommit: (revision) => revisions.push(revision) });
      expect(result).toEqual([{ key: "apple", value: { count: 2 }, revision: 0 }]);
      expect(revisions).toEqual([before + 1]);
      for (const entry of [await stock.getEntry("apple"), await orders.getEntry("7")])
        expect(entry.revision).toBe(before + 1);
    }),
  );

  test(
    "if the function throws, or a value fails its schema, nothing is written",
    onStage(async ({ client }) => {
      const [stock, own] = [client.collection("stock/", Item), new Error("sold out")];
      const failing = (rest) =>
        errorOf(
          client.transact(async (tx) => {
            tx.put("a", "1");
            await rest(tx);
          }),
        );
      await client.put("stock/bad", "{");
      expect(await failing(() => Promise.reject(own))).toBe(own);
      const invalid = await failing((tx) => tx.collection(stock).put("x", { count: "1" }));
      expect([invalid.code, invalid.key]).toEqual(["NotValid", "stock/x"]);
      for (const read of [(tx) => tx.collection(stock).get("bad"), (tx) => tx.getJson("stock/bad")])
        expect(await failing(read)).toMatchObject({ code: "NotJson", key: "stock/bad" });
      expect((await failing((tx) => tx.put("b", "", { lease: "0123456789abcdef" }))).code).toBe("ErrNoLease");
      expect(await client.get("a")).toBeUndefined();
    }),
  );

  test(
    "a function that only reads sees one revision, and runs once although its keys change",
    onStage(async ({ client }) => {
      const revision = await client.put("a", "1");
      const revisions = [];
      const read = async (tx) => {
        const first = await tx.get("a");
        await client.batch(["a", "b"].map((key) => ({ type: "put", key, value: "2" })));
        return [first, await tx.get("a"), await tx.get("b"), await tx.count(), tx.scan().revision];
      };
      const seen = await client.transact(read, { onCommit: (at) => revisions.push(at) });
      expect([seen, revisions]).toEqual([["1", "1", undefined, 1, revision], [revision]]);
    }),
  );

  test(
    '"keep" refers to the transaction\'s own earlier write',
    onStage(async ({ client }) => {
      const keys = ["stored", "buffered", "deleted", "cleared", "plain"];
      for (const key of keys) await client.put(key, "", { ttlMs: 50_000 });
      await client.transact((tx) => {
        tx.put("buffered", "", { ttlMs: 90_000 });
        tx.delete("deleted");
        tx.deleteRange({ prefix: "cleared" });
        tx.put("plain", "");
        for (const key of keys) tx.put(key, "new", { ttlMs: "keep" });
      });
      const seconds = (await client.getMany(keys)).map(({ remainingMs = 0 }) =>
        Math.round(remainingMs / 1000),
      );
      expect(seconds).toEqual([50, 90, 0, 0, 0]);
    }),
  );

  test(
    "changing the bytes that a read has returned changes neither a write nor a condition",
    onStage(async ({ client }) => {
      await client.put("s/1", "");
      const spoil = async (tx) => {
        tx.put("s/2", "kept");
        (await tx.getBytes("s/2")).fill(0);
        for (const { key, value } of [await tx.getRecord("s/2"), ...(await tx.scan().toArray())])
          for (const bytes of [key, value]) bytes.fill(0);
      };
      expect(await attemptsOf(client, spoil, () => client.delete("s/1"))).toBe(2);
      expect(await client.get("s/2")).toBe("kept");
    }),
  );

  test(
    "a loop does not meet the keys that it puts",
    onStage(async ({ client }) => {
      await fill(client, "k/", 3);
      await client.transact(async (tx) => {
        for await (const { keyText } of tx.scan({ prefix: "k/" })) tx.put(`${keyText}+`, "");
      });
      expect(await client.count()).toBe(6);
    }),
  );
});

describe("what repeats the function", () => {
  const firstTwo = async (tx, options) => {
    let count = 0;
    for await (const _ of tx.scan({ prefix: "k/", ...options })) if (++count === 2) break;
  };
  test.each([
    ["a limit", (tx) => tx.scan({ prefix: "k/", limit: 2 }).toArray(), "k/1", "k/1+"],
    ["a break", (tx) => firstTwo(tx), "k/0+", "k/2"],
    ["a break in reverse", (tx) => firstTwo(tx, { reverse: true }), "k/3", "k/2+"],
  ])("a scan that ends by %s guards only what it has covered", (_, read, inside, outside) =>
    onStage(async ({ client }) => {
      await fill(client, "k/", 5);
      expect(await attemptsOf(client, read, () => client.put(outside, "x"))).toBe(1);
      expect(await attemptsOf(client, read, () => client.put(inside, "x"))).toBe(2);
    })(),
  );

  test(
    "a compaction does, also if the function catches its error",
    onStage(async ({ client }) => {
      const seen = [];
      let attempts = 0;
      const result = await client.transact(async (tx) => {
        await tx.get("a");
        if (++attempts === 1) await client.compact(await client.put("b", "1"));
        seen.push(await tx.get("b").catch(({ code }) => code));
        return seen.at(-1);
      });
      expect([attempts, seen, result]).toEqual([2, ["ErrCompacted", "1"], "1"]);
      const outside = client.transact(() => client.get("b", { revision: 1 }));
      expect((await errorOf(outside)).code).toBe("ErrCompacted");
    }),
  );

  test.each([
    ["get", (tx) => tx.get("token").then(Boolean)],
    ["count", (tx) => tx.count({ prefix: "token" }).then(Boolean)],
  ])("a key that has expired since the first read does, also without a write: %s", (_, exists) =>
    onStage(async ({ client, sleep }) => {
      for (const lifetime of [
        () => ({ ttlMs: 50 }),
        async () => ({ lease: await client.leases.grant({ ttlMs: 50 }) }),
      ]) {
        await client.put("token", "x", await lifetime());
        const seen = [];
        await client.transact(async (tx) => {
          await tx.get("other");
          await sleep(100);
          seen.push(await exists(tx));
        });
        expect(seen).toEqual([true, false]);
      }
    })(),
  );

  test.each([
    ["a TTL", async () => ({ ttlMs: 30_000 })],
    ["a lease", async (client) => ({ lease: (await client.lease({ ttlMs: 30_000 })).id })],
  ])("the refresh of a key with %s does not repeat a function that only reads", (_, lifetimeOf) =>
    onStage(async ({ client }) => {
      const lifetime = await lifetimeOf(client);
      await fill(client, "k/", 3, lifetime);
      let attempts = 0;
      const work = async (tx) => {
        const found = [await tx.count({ prefix: "k/" }), await tx.get("k/1")];
        await client.put("k/1", `${++attempts}`, lifetime);
        return found;
      };
      expect([await client.transact(work), attempts]).toEqual([[3, ""], 1]);
    })(),
  );

  test(
    "a key that has expired and was put again repeats a function that only reads",
    onStage(async ({ client, sleep }) => {
      await client.put("a", "old", { ttlMs: 100 });
      const work = async (tx) => {
        const value = await tx.get("a");
        if (value === "old") await sleep(200).then(() => client.put("a", "new", { ttlMs: 30_000 }));
        return value;
      };
      expect(await client.transact(work)).toBe("new");
    }),
  );

  test.each([
    [false, false],
    [true, false],
    [false, true],
    [true, true],
  ])(
    "a commit learns its branch after a lost reply with a large result (conflict %p, lock %p)",
    (conflicts, locks) =>
      onStage(async ({ world, client, program, sleep }) => {
        const other = await program();
        const whileHeld = locks ? await other.client.lock("lock", { ttlMs: 60_000 }) : undefined;
        let attempts = 0;
        const work = async (tx) => {
          tx.put("count", `${Number((await tx.get("count")) ?? 0) + 1}`);
          for (let at = 0; at < 1500; at++) tx.put(`k/${at}`, "");
          if (++attempts > 1) return;
          if (conflicts) await client.put("count", "10");
          const deliver = other.holdAnswers();
          void sleep(300).then(() => {
            world.net.reset(world.addresses[0].port);
            void sleep(1).then(deliver);
          });
        };
        await other.client.transact(work, { whileHeld });
        expect([attempts, await client.get("count")]).toEqual(conflicts ? [2, "11"] : [1, "1"]);
      })(),
  );

  test(
    "an unknown outcome does not",
    onStage(async ({ client, program }) => {
      const other = await program();
      let attempts = 0;
      const work = (tx) => {
        tx.put("a", `${++attempts}`);
        other.holdAnswers();
      };
      const { outcome, code } = await errorOf(other.client.transact(work, { timeoutMs: 200 }));
      expect([outcome, code, attempts, await client.get("a")]).toEqual(["unknown", "Deadline", 1, "1"]);
    }),
  );
});

describe("errors", () => {
  test(
    "when conflicts use up the time, the error says so",
    onStage(async ({ client }) => {
      const work = async (tx) => {
        tx.put("a", `${await tx.get("a")}`);
        await client.increment("a");
      };
      for (let timeoutMs = 300; timeoutMs < 320; timeoutMs += 3) {
        const { outcome, code, message } = await errorOf(client.transact(work, { timeoutMs }));
        expect([outcome, code]).toEqual(["not-done", "Deadline"]);
        expect(message).toMatch(
          /\d+ attempts had conflicts with other writes at the key "a".*not client.put/,
        );
        expect(message).not.toContain("timeoutMs");
      }
    }),
  );

  test.each([
    ["an update", (client) => client.increment("k/5"), /^k\/5$/],
    ["an insertion", (client, attempt) => client.put(`k/new${attempt}`, ""), /^k\/new/],
    ["a deletion", (client, attempt) => client.delete(`k/${100 + attempt}`), /^k\/1\d\d$/],
  ])("a timeout names the key of %s in a range that was counted", (_, interfere, key) =>
    onStage(async ({ client, sleep }) => {
      await fill(client, "k/", 200);
      await client.put("k/5", "0");
      let attempts = 0;
      const work = async (tx) => {
        tx.put("count", `${await tx.count({ prefix: "k/" })}`);
        await Promise.all([interfere(client, attempts++), sleep(50)]);
      };
      const error = await errorOf(client.transact(work, { timeoutMs: 300 }));
      expect(error.key).toMatch(key);
      expect(error.message).toMatch(new RegExp(`at the key "${error.key}".*raise timeoutMs`));
    })(),
  );

  test(
    "a timeout behind other transactions of the client names their key",
    onStage(async ({ client, sleep }) => {
      let attempts = 0;
      const holder = client.transact(async (tx) => {
        tx.put("a", `${await tx.get("a")}`);
        await (++attempts === 1 ? client.put("a", "1") : sleep(400));
      });
      while (attempts < 2) await sleep(1);
      const waiter = client.transact(async (tx) => tx.put("a", `${await tx.get("a")}`), { timeoutMs: 100 });
      const { key, message } = await errorOf(waiter);
      expect([key, message]).toEqual(["a", expect.stringContaining('have used up the time at "a"')]);
      await holder;
    }),
  );

  test(
    "without a time limit, the pauses after conflicts are those of a call with one",
    onStage(async ({ world, client }) => {
      const { clock } = world;
      const [after, waitsMs] = [clock.after.bind(clock), []];
      const spy = spyOn(clock, "after").mockImplementation((ms, run) => waitsMs.push(ms) && after(ms, run));
      let attempts = 0;
      const work = async (tx) => {
        tx.put("b", `${await tx.get("a")}`);
        if (++attempts < 4) await client.increment("a");
      };
      await client.transact(work, { timeoutMs: Number.POSITIVE_INFINITY });
      spy.mockRestore();
      expect([attempts, waitsMs.length > 0, waitsMs.filter(Number.isNaN)]).toEqual([4, true, []]);
    }),
  );

  test(
    "conditions do not pay for the values, and the error names the limit that deletions meet",
    onStage(async ({ client }) => {
      const [value, keys] = [new Uint8Array(1_000_000), Array.from({ length: 70 }, (_, at) => `k/${at}`)];
      for (const key of keys) await client.put(key, value);
      await client.transact(async (tx) => tx.put("count", `${await tx.count({ prefix: "k/" })}`));
      expect(await client.get("count")).toBe("70");
      const { code, message } = await errorOf(client.transact((tx) => keys.map((key) => tx.delete(key))));
      expect([code, message]).toEqual(["ErrTooMuch", expect.stringContaining("64 MiB")]);
    }),
  );

  test(
    "when no server answers, the error says that, and does not blame the function",
    onStage(async ({ world, client }) => {
      world.machines[0].crash();
      const error = await errorOf(client.transact((tx) => tx.get("a"), { timeoutMs: 300 }));
      expect(error).toMatchObject({ outcome: "not-done", code: "Deadline" });
      expect(error.message).toContain("nothing listens");
    }),
  );

  test(
    "a function that outlives its call writes nothing",
    onStage(async ({ client, sleep }) => {
      const work = async (tx) => {
        tx.put("a", "1");
        await sleep(100);
      };
      const error = await errorOf(client.transact(work, { timeoutMs: 50 }));
      expect(error.message).toEndWith("the time was up before its function had returned");
      await sleep(200);
      expect(await client.get("a")).toBeUndefined();
    }),
  );

  test(
    "whileHeld guards the commit, also of a function that only reads",
    onStage(async ({ client }) => {
      const whileHeld = await client.lock("lock");
      await client.transact((tx) => tx.put("a", "1"), { whileHeld });
      await whileHeld.release();
      for (const work of [(tx) => tx.put("a", "2"), (tx) => tx.get("a")])
        expect(await errorOf(client.transact(work, { whileHeld }))).toMatchObject({
          outcome: "refused",
          code: "LockLost",
        });
      expect(await client.get("a")).toBe("1");
    }),
  );

  test(
    "a transaction that is too large names the limit, and one that only reads keys without a TTL has none",
    onStage(async ({ client }) => {
      await fill(client, "a/", 4990);
      await fill(client, "b/", 5100);
      const counting = (prefix) => async (tx) => {
        await tx.count({ prefix });
        tx.put("count", `${await tx.count({ prefix })}`);
      };
      await client.transact(counting("a/"));
      for (const work of [counting("b/"), counting(""), (tx) => tx.deleteRange({ prefix: "" })]) {
        const { outcome, code, message } = await errorOf(client.transact(work));
        expect([outcome, code]).toEqual(["refused", "ErrTooMuch"]);
        expect(message).toMatch(/10000 keys.*scan about 5000 keys, or scan and write about 3300/);
      }
      expect(await client.transact(async (tx) => [await tx.count(), await tx.get("count")])).toEqual([
        10_091,
        "4990",
      ]);
    }),
  );

  const putEach = (tx, records) => {
    for (const { key } of records) tx.put(key, "2");
  };
  const keysUpTo = (count) => Array.from({ length: count }, (_, at) => `k/${at}`);
  test.each([
    ["scan and write", 3300, {}, async (tx) => putEach(tx, await tx.scan().toArray())],
    ["get and write", 5000, {}, async (tx, count) => putEach(tx, await tx.getMany(keysUpTo(count)))],
    ["only read, with a TTL,", 10_000, { ttlMs: 600_000 }, (tx) => tx.count()],
  ])("a transaction can %s %i keys, as the guide says", (_, count, lifetime, work) =>
    onStage(async ({ client }) => {
      await fill(client, "k/", count, lifetime);
      await client.transact((tx) => work(tx, count));
      for (const key of keysUpTo(count + 100).slice(count)) await client.put(key, "", lifetime);
      expect((await errorOf(client.transact((tx) => work(tx, count + 100)))).code).toBe("ErrTooMuch");
    })(),
  );

  test(
    "too many bytes are ErrTooMuch, also if they fit in no request, and a key that is too long is ErrTooLarge",
    onStage(async ({ client }) => {
      const value = new Uint8Array(1_000_000);
      for (const count of [17, 40]) {
        const work = (tx) => {
          for (const key of keysUpTo(count)) tx.put(key, value);
        };
        expect(await errorOf(client.transact(work))).toMatchObject({
          outcome: "refused",
          code: "ErrTooMuch",
        });
      }
      expect((await errorOf(client.transact((tx) => tx.put(value, "")))).code).toBe("ErrTooLarge");
    }),
  );

  test(
    "wrong arguments are TypeErrors",
    onStage(async ({ client, program }) => {
      const [own, foreign] = [client, (await program()).client].map((each) => each.collection("c/"));
      const cases = [
        [(tx) => tx.get("a", { revision: 1 }), "takes no options"],
        [(tx) => tx.getMany(["a"], { revision: 1 }), "takes no options"],
        [(tx) => tx.scan({ stale: true }), 'no option "stale"'],
        [(tx) => tx.count({ stale: true }), 'no option "stale"'],
        [(tx) => tx.put("a", "", { whileHeld: {} }), 'no option "whileHeld"'],
        [(tx) => tx.delete("a", { whileHeld: {} }), 'no option "whileHeld"'],
        [(tx) => tx.deleteRange({ prefix: "a" }, { whileHeld: {} }), 'no option "whileHeld"'],
        [(tx) => tx.put("a", "", { ttl: 5 }), "did you mean ttlMs?"],
        [(tx) => tx.namespace("a/").deleteRange({}), "without prefix"],
        [(tx) => tx.putJson("a", { forgotten: tx.get("b") }), "await it first"],
        [(tx) => tx.getMany("ab"), "a single key"],
        [(tx) => tx.collection(foreign), "another client"],
        [(tx) => tx.collection("c/"), "wanted the result of collection"],
        [(tx) => tx.collection(own).get(Uint8Array.of(1)), "wanted a string"],
        [(tx) => tx.collection(own).scan({ keysOnly: true }), "keysOnly"],
        [() => {}, 'no option "ttlMs"', { ttlMs: 100 }],
        [() => {}, "onCommit", { onCommit: 1 }],
        [undefined, "wanted a function"],
      ];
      for (const [work, text, options] of cases)
        for (const space of [client, client.namespace("n/")]) {
          const error = await errorOf(space.transact(work, options));
          expect([error.name, error.message]).toEqual(["TypeError", expect.stringContaining(text)]);
        }
    }),
  );

  test(
    "tx cannot be used after its attempt",
    onStage(async ({ client }) => {
      const numbers = client.collection("n/");
      const [tx, view, scan] = await client.transact((tx) => [tx, tx.collection(numbers), tx.scan()]);
      const writes = [() => tx.put("a", ""), () => tx.delete("a"), () => view.deleteRange({ prefix: "" })];
      for (const use of [
        ...writes,
        () => tx.scan(),
        () => tx.namespace("a/"),
        () => scan[Symbol.asyncIterator](),
      ])
        expect(use).toThrow("has ended");
      for (const read of [tx.get("a"), view.count(), scan.toArray()].map(errorOf))
        expect((await read).message).toContain("has ended");
    }),
  );

  test(
    "a function that forgets to await a part of its work commits none of it, but an unused read is harmless",
    onStage(async ({ client }) => {
      const forgetful = (tx) => {
        tx.put("order", "1");
        void tx.get("stock").then(() => tx.put("stock", "0"));
      };
      expect((await errorOf(client.transact(forgetful))).message).toContain("await each read");
      expect(await client.count()).toBe(0);
      await client.transact((tx) => {
        void tx.get("stock");
        tx.put("order", "1");
      });
      expect(await client.count()).toBe(1);
    }),
  );
});

// An unhandled rejection fails the test in which it occurs.
describe("an attempt that ends leaves no unhandled rejection", () => {
  /** Starts helpers that nobody awaits: one is reading now, and the others use `tx` after 100 ms. */
  const startHelpers = (tx, sleep) => {
    void (async () => tx.put("late", `${await tx.get("price")}`))();
    void sleep(100).then(() => tx.get("price"));
    void sleep(100).then(() => tx.put("late", ""));
    void sleep(100).then(async () => {
      for await (const { key } of tx.namespace("n/").scan()) tx.delete(key);
    });
  };

  test.each([
    ["a throw", "Own", () => Promise.reject({ code: "Own" })],
    ["the time limit", "Deadline", (tx) => tx.count()],
    ["the signal", "Aborted", (tx, controller) => Promise.all([tx.count(), controller.abort()])],
  ])("after %s", (_, code, rest) =>
    onStage(async ({ client, program, sleep }) => {
      const [other, controller] = [await program(), new AbortController()];
      const deliver = other.holdAnswers();
      const work = async (tx) => {
        startHelpers(tx, sleep);
        await sleep(1);
        await rest(tx, controller);
      };
      const error = await errorOf(other.client.transact(work, { timeoutMs: 50, signal: controller.signal }));
      deliver();
      await sleep(200);
      expect([error.code, await client.count()]).toEqual([code, 0]);
    })(),
  );

  test.each([
    ["a throw", 10, () => Promise.reject({ code: "Own" })],
    ["the time limit", 10, (tx) => tx.count()],
    ["the signal", 10, (tx, controller) => Promise.all([tx.count(), controller.abort()])],
  ])("and its helpers finish with the attempt's data after %s", (_, outageMs, rest) =>
    onStage(async ({ client, program, sleep }) => {
      await client.put("price", "1");
      const [other, controller, finished] = [await program(), new AbortController(), []];
      let deliver;
      const helper = async (tx) => {
        const prices = [await tx.get("price"), await tx.get("price")];
        tx.put("late", "");
        finished.push(prices);
      };
      const work = async (tx) => {
        await tx.get("stock");
        deliver = other.holdAnswers();
        void helper(tx);
        void sleep(100).then(() => helper(tx));
        await rest(tx, controller);
      };
      await errorOf(other.client.transact(work, { timeoutMs: 50, signal: controller.signal }));
      await client.put("price", "2");
      await sleep(outageMs);
      deliver();
      await sleep(2000);
      expect([finished.flat(), await client.get("late")]).toEqual([["1", "1", "1", "1"], undefined]);
    })(),
  );

  test(
    "after a conflict",
    onStage(async ({ client, sleep }) => {
      let attempts = 0;
      await client.transact(async (tx) => {
        tx.put("b", `${await tx.get("a")}`);
        if (++attempts > 1) return;
        await client.put("a", "1");
        void sleep(100).then(() => tx.put("late", ""));
      });
      await sleep(200);
      expect([await client.get("b"), await client.get("late")]).toEqual(["1", undefined]);
    }),
  );

  test.each([
    ["a compaction", "ErrCompacted", 4],
    ["an outage", "Deadline", 4],
    ["an outage with many reads", "Deadline", 1500],
    ["close", "Closed", 4],
  ])("and its reads reject after %s", (_, code, count) =>
    onStage(async ({ client, program, sleep }) => {
      const [other, codes] = [await program(), []];
      let attempts = 0;
      const work = async (tx) => {
        if (++attempts > 1) return;
        await tx.get("a");
        if (code === "ErrCompacted") await client.compact(await client.put("b", "1"));
        else other.holdAnswers();
        const reads = Array.from({ length: count }, (_, at) => tx.count({ prefix: `${at}` }));
        if (code === "Closed") void other.client.close();
        await Promise.all(reads.map((read) => read.catch((error) => codes.push(error.code))));
      };
      const outcome = await other.client.transact(work, { timeoutMs: 200 }).catch((error) => error.code);
      await sleep(2000);
      expect(codes).toEqual(Array(count).fill(code));
      expect([outcome, attempts]).toEqual(code === "ErrCompacted" ? [undefined, 2] : [code, 1]);
    })(),
  );

  test(
    "and a timeout names the outage, also if the timer fires a little early",
    onStage(async ({ program, sleep }) => {
      const other = await program();
      const work = async (tx) => {
        await tx.get("a");
        other.holdAnswers();
        await sleep(10);
        const read = tx.get("b");
        await sleep(10);
        other.pausedMs = -2;
        await read;
      };
      expect((await errorOf(other.client.transact(work, { timeoutMs: 200 }))).message).toStartWith(
        "Cannot get",
      );
    }),
  );

  test(
    "and a timeout after compactions names them",
    onStage(async ({ client, sleep }) => {
      const work = async (tx) => {
        await tx.get("a");
        await client.compact(await client.put("b", "1"));
        await sleep(100);
        await tx.get("c");
      };
      const { message } = await errorOf(client.transact(work, { timeoutMs: 180 }));
      expect(message).toContain("A compaction or a purge has discarded the revision of 1 attempt;");
      await sleep(200);
    }),
  );

  test.each([
    ["writes", async (tx, key) => tx.put(key, (await tx.get(key)) ?? "1")],
    ["reads again", async (tx, key) => tx.get((await tx.get(key)) ?? "c")],
  ])("after an async callback of forEach that %s", (_, callback) =>
    onStage(async ({ client, sleep }) => {
      const work = (tx) => {
        tx.put("order", "1");
        for (const key of ["a", "b"]) void callback(tx, key);
      };
      expect((await errorOf(client.transact(work))).message).toContain("for...of");
      await sleep(10);
      expect(await client.count()).toBe(0);
    })(),
  );
});

describe("transactions of one client with the same keys", () => {
  const add = (key) => async (tx) => tx.putJson(key, ((await tx.getJson(key)) ?? 0) + 1);

  test.each([
    ["a key", add("n")],
    [
      "a key, and a new one in each attempt",
      (tx) => add("n")(tx).then(() => tx.put(crypto.randomUUID(), "")),
    ],
    ["a range", async (tx) => tx.put(`slots/${await tx.count({ prefix: "slots/" })}`, "")],
  ])("need two attempts each: %s", (_, work) =>
    onStage(async ({ client }) => {
      let attempts = 0;
      await Promise.all(Array.from({ length: 50 }, () => client.transact((tx) => ++attempts && work(tx))));
      expect((await client.getJson("n")) ?? (await client.count({ prefix: "slots/" }))).toBe(50);
      expect(attempts).toBeLessThan(100);
    })(),
  );

  test(
    "do not wait for each other if they only share reads, or only share writes",
    onStage(async ({ world, client }) => {
      const startMs = world.clock.monotonicMs();
      const work = (at) => async (tx) => {
        await Promise.all([tx.get("settings"), add(`own/${at}`)(tx)]);
        tx.put("last", `${at}`);
      };
      await Promise.all(Array.from({ length: 200 }, (_, at) => client.transact(work(at))));
      expect(world.clock.monotonicMs() - startMs).toBeLessThan(200);
    }),
  );

  test.each([
    ["a transaction", (client) => client.transact(add("n"))],
    ["modify", (client) => client.modify("n", (text) => `${Number(text) + 1}`)],
    [
      "modify with a transaction",
      (client) => client.modify("m", () => client.transact(add("n")).then(() => "")),
    ],
  ])("do not deadlock if a repeated function waits for %s on its own key", (_, nested) =>
    onStage(async ({ client }) => {
      await client.put("n", "0");
      const outer = () => {
        let attempts = 0;
        return client.transact(async (tx) => {
          await add("n")(tx);
          if (++attempts <= 2) await nested(client);
        });
      };
      await Promise.all([outer(), outer(), outer()]);
      expect(await client.get("n")).toBe("9");
    })(),
  );

  test(
    "do not starve a slow function",
    onStage(async ({ client, sleep }) => {
      let isDone = false;
      const busy = async () => {
        while (!isDone) await client.transact(add("n"));
      };
      const others = [busy(), busy()];
      await client.transact((tx) => add("n")(tx).then(() => sleep(700)));
      isDone = true;
      await Promise.all(others);
    }),
  );
});
