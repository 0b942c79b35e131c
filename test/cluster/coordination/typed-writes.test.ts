// Goal: a write of a collection or of JSON stores what the program meant, or is refused.
import { expect, test } from "bun:test";
import { z } from "zod";
import { errorOf, onStage } from "./stage.ts";

const Cents = z.number().transform((cents) => cents / 100);
const Item = z.object({ price: Cents, stock: z.number() });
const sell = (item) => ({ ...item, stock: item.stock - 1 });

/** The ways to write back what a collection has returned. */
const writeBacks = {
  get: (client, items, next, options) =>
    client.transact(async (tx) =>
      tx.collection(items).put("a", next(await tx.collection(items).get("a")), options),
    ),
  scan: (client, items, next, options) =>
    client.transact(async (tx) => {
      for await (const { key, value } of tx.collection(items).scan())
        tx.collection(items).put(key, next(value), options);
    }),
  putIfRevision: async (_, items, next, options) => {
    const { value, revision } = await items.getEntry("a");
    expect(await items.putIfRevision("a", next(value), revision, options)).toBe(true);
  },
};

for (const [name, writeBack] of Object.entries(writeBacks))
  test(
    `after ${name}, a put through a schema needs replace, whatever the value is`,
    onStage(async ({ client }) => {
      const Stock = z.object({ stock: z.number() });
      for (const stored of ['{"stock":9}', '{"stock":9,"supplier":"north"}'])
        for (const storeAsGiven of [false, true]) {
          const items = client.collection("items/", Stock, { storeAsGiven });
          await client.put("items/a", stored);
          const error = await errorOf(writeBack(client, items, sell));
          expect([error.name, await client.get("items/a")]).toEqual(["TypeError", stored]);
          expect(error.message).toMatch(/"items\/a".*modify\(key, \(stored\) => .*{replace: true}/);
          await writeBack(client, items, sell, { replace: true });
          expect(await client.get("items/a")).toBe('{"stock":8}');
        }
    }),
  );

const Account = z.object({ balance: z.number() });

test(
  "a put needs replace only where its transaction has got a value of that key through a schema",
  onStage(async ({ client }) => {
    const [accounts, untyped] = [client.collection("a/", Account), client.collection("a/")];
    const value = { balance: 1 };
    const rows = [
      [true, (view) => view.getMany(["ada"]), "ada"],
      [true, (view) => view.modify("ada", () => undefined), "ada"],
      [true, (view) => view.modify("new", () => value), "new"],
      [true, (view) => errorOf(view.get("invalid")), "invalid"],
      [true, (view) => [view.put("new", value), view.get("new")][1], "new"],
      [true, (view) => view.get("ada").then(() => view.delete("ada")), "ada"],
      [true, (view) => view.get("ada").then(() => view.rename("ada", "new")), "new"],
      [true, (view, tx) => view.get("ada").then(() => tx.get("a/ada")), "ada"],
      [true, (_, tx) => tx.collection(client.collection("a/", z.unknown())).get("ada"), "ada"],
      [false, () => {}, "ada"],
      [false, (view) => view.put("ada", value), "ada"],
      [false, (view) => view.get("new"), "new"],
      [false, (view) => view.count(), "ada"],
      [false, (view) => view.get("ada").then(() => view.delete("ada")), "new"],
      [false, (view) => view.get("ada").then(() => view.rename("ada", "new")), "ada"],
      [false, (_, tx) => tx.getJson("a/ada"), "ada"],
      [false, (_, tx) => tx.collection(untyped).get("ada"), "ada"],
    ];
    for (const [needsReplace, read, key] of rows) {
      await accounts.deleteRange({ prefix: "" });
      await client.put("a/ada", '{"balance":5,"newer":1}');
      await client.put("a/invalid", "no JSON");
      const call = client.transact(async (tx) => {
        await read(tx.collection(accounts), tx);
        tx.collection(accounts).put(key, value);
      });
      if (needsReplace) expect((await errorOf(call)).message, `${read}`).toContain("{replace: true}");
      else expect(await call.then(() => client.getJson(`a/${key}`)), `${read}`).toEqual(value);
    }
    await client.transact(async (tx) => {
      await tx.collection(accounts).get("ada");
      tx.collection(untyped).put("ada", 1);
      tx.putJson("a/ada", 2);
    });
    expect(await untyped.putIfRevision("ada", 3, (await untyped.getEntry("ada")).revision)).toBe(true);
    expect(await accounts.putIfRevision("new", value, 0)).toBe(true);
  }),
);

test(
  "a transfer works also if it swaps the balances, and each account keeps its unknown fields",
  onStage(async ({ client }) => {
    const accounts = client.collection("a/", Account);
    await client.putJson("a/ada", { balance: 100, token: "of ada" });
    await client.putJson("a/bob", { balance: 50 });
    await client.transact(async (tx) => {
      for (const [key, by] of Object.entries({ ada: -50, bob: 50 }))
        await tx.collection(accounts).modify(key, (old) => ({ ...old, balance: old.balance + by }));
    });
    expect(await client.collection("a/").getMany(["ada", "bob"])).toEqual([
      { balance: 50, token: "of ada" },
      { balance: 100 },
    ]);
  }),
);

test(
  "a refusal names the field and the remedy, and storeAsGiven stores exactly what is given",
  onStage(async ({ client }) => {
    const value = { price: 2500, stock: 9, password: "p" };
    expect((await errorOf(client.collection("items/", Item).put("a", value))).message).toBe(
      'Cannot put "items/a": the schema would convert or refuse its own output for "price"; convert the value before the ' +
        "write or, if the conversion is meant for reads, give the collection {storeAsGiven: true}",
    );
    const schema = Item.extend({ tag: z.string().default("new") });
    const items = client.namespace("shop/").collection("items/", schema, { storeAsGiven: true });
    await items.put("a", value);
    await items.modify("a", (item) => ({ ...item, password: "q" }));
    expect(await client.getJson("shop/items/a")).toEqual({ ...value, password: "q" });
    expect(await items.get("a")).toEqual({ price: 25, stock: 9, tag: "new" });
    expect((await errorOf(items.put("a", {}))).code).toBe("NotValid");
    expect(() => client.collection("a/", Item, { storeAsGivn: true })).toThrow("did you mean storeAsGiven?");
  }),
);

test(
  "modify of a transaction passes the stored value, sees earlier writes, and runs in order for one key",
  onStage(async ({ client, sleep }) => {
    const items = client.collection("items/", Item);
    const revision = await client.put("items/a", '{"price":2500,"stock":9,"supplier":"north"}');
    const results = await client.transact(async (tx) => {
      const view = tx.collection(items);
      const unchanged = await view.modify("a", () => {});
      await Promise.all([
        view.modify("a", (item) => sleep(5).then(() => sell(item))),
        view.modify("a", sell),
      ]);
      tx.put("app/log", "a");
      return [
        unchanged,
        await view.modify("a", sell),
        await view.modify("missing", (item) => item),
        await tx.namespace("app/").modify("log", (text) => `${text}b`),
      ];
    });
    expect(results).toEqual([
      { key: "a", value: { price: 25, stock: 9 }, revision },
      { key: "a", value: { price: 25, stock: 6 }, revision: 0 },
      undefined,
      { key: "log", value: "ab", revision: 0 },
    ]);
    expect(await client.get("items/a")).toBe('{"price":2500,"stock":6,"supplier":"north"}');
  }),
);

test(
  "a transaction whose modify is not awaited writes nothing",
  onStage(async ({ client, sleep }) => {
    for (const waitMs of [0, 100]) {
      const forgetful = client.transact(async (tx) => {
        tx.put("b", "1");
        void tx.modify("a", () => sleep(1000).then(() => "1"));
        await sleep(waitMs);
      });
      expect((await errorOf(forgetful)).message).toContain("await each read and each modify");
    }
    await sleep(2000);
    expect(await client.count()).toBe(0);
  }),
);

test(
  "a put of a key that the transaction has read 64 MiB ago is refused, because it can no longer be checked",
  onStage(async ({ client }) => {
    await client.putJson("a", 1);
    const reading = client.transact(async (tx) => {
      await tx.get("a");
      tx.put("large", new Uint8Array(1024 * 1024));
      for (let count = 0; count < 66; count++) await tx.getBytes("large");
      tx.putJson("a", 2);
    });
    expect((await errorOf(reading)).message).toContain("has read too much");
  }),
);

test(
  "no write stores a new field that the schema strips",
  onStage(async ({ client }) => {
    const schema = z.object({ email: z.string(), homes: z.array(z.object({ city: z.string() })) });
    const accounts = client.collection("accounts/", schema);
    const body = JSON.parse('{"email":"a","password":"p","__proto__":{},"homes":[{"city":"x","code":1}]}');
    await accounts.put("put", body);
    await accounts.putIfAbsent("putIfAbsent", body);
    await accounts.putIfRevision("putIfRevision", body, 0);
    await accounts.modify("modify", () => body);
    await accounts.update("update", () => body);
    await accounts.register("register", body);
    await (await accounts.register("registration", body)).update(body);
    await client.transact(async (tx) => {
      tx.collection(accounts).put("tx.put", body);
      await tx.collection(accounts).modify("tx.modify", () => body);
    });
    const stored = (await client.scan().toArray()).map(({ valueText }) => valueText);
    expect(stored).toEqual(Array(9).fill('{"email":"a","homes":[{"city":"x"}]}'));
  }),
);

test(
  "modify keeps the fields of a newer schema, also when they move, and adds no stripped field",
  onStage(async ({ client }) => {
    const Home = z.object({ city: z.string() });
    const accounts = client.collection("a/", z.object({ homes: z.array(Home), main: Home.optional() }));
    const home = { city: "x", newer: { floor: 1 } };
    await client.putJson("a/1", { homes: [home] });
    await accounts.modify("1", ({ homes }) => ({
      homes: [{ city: "y" }, ...homes],
      main: homes[0],
      floor: 2,
    }));
    expect(await client.getJson("a/1")).toEqual({ homes: [{ city: "y" }, home], main: home });
  }),
);

test(
  "a put drops the password if the schema strips its input in place",
  onStage(async ({ client }) => {
    const validate = (value) => delete value.user.password && { value: { ...value } };
    await client
      .collection("a/", { "~standard": { version: 1, validate } })
      .put("1", { user: { password: "p", nick: "ada" } });
    expect(await client.get("a/1")).toBe('{"user":{"nick":"ada"}}');
  }),
);

/** Has nothing but `validate`, and counts its calls. */
function counted(schema) {
  const validate = (value) => ++wrapper.count && schema["~standard"].validate(value);
  const wrapper = { count: 0, "~standard": { version: 1, validate } };
  return wrapper;
}

test(
  "a value that equals its output is validated once, and the number of items adds no validations",
  onStage(async ({ client }) => {
    const countFor = async (schema, value) => {
      const wrapper = counted(schema);
      await client.collection("a/", wrapper).put("1", value);
      return wrapper.count;
    };
    expect(
      await countFor(z.object({ at: z.coerce.date(), tags: z.array(z.string()) }), {
        at: new Date(),
        tags: ["a"],
      }),
    ).toBe(1);

    let conversions = 0;
    class CountingMap extends Map {
      [Symbol.iterator]() {
        conversions++;
        return this.entries();
      }
    }
    const Job = z.object({ id: z.string().default(() => crypto.randomUUID()), name: z.string().trim() });
    const Jobs = z.record(z.string(), Job).transform((jobs) => new CountingMap(Object.entries(jobs)));
    const costOf = async (length) => {
      conversions = 0;
      const jobs = Array.from({ length }, (_, at) => [`job ${at}`, { name: " a ", password: "p" }]);
      return [await countFor(Jobs, Object.fromEntries(jobs)), conversions];
    };
    expect(await costOf(2000)).toEqual(await costOf(2));
    expect(await client.getJson("a/1")).toMatchObject({ "job 1": { name: " a ", id: expect.any(String) } });
  }),
);

test(
  "a schema that adds over 1000 different fields is refused at once",
  onStage(async ({ client }) => {
    const fields = Object.fromEntries(Array.from({ length: 1001 }, (_, at) => [`field ${at}`, at]));
    const schema = counted(z.object({}).transform(() => fields));
    expect((await errorOf(client.collection("a/", schema).put("1", {}))).message).toContain(
      "over 1000 fields",
    );
    expect(schema.count).toBe(1);
  }),
);

const [id, neighbour] = ["1234567890123456789", "1234567890123456790"];

test(
  "long numbers keep their digits while a field is stripped and a default is filled in",
  onStage(async ({ client }) => {
    const users = client.collection(
      "u/",
      z.array(z.object({ id: z.number(), role: z.string().default("user") })),
    );
    await users.put(
      "a",
      [id, neighbour].map((digits) => ({ id: JSON.rawJSON(digits), password: "p" })),
    );
    expect(await client.get("u/a")).toBe(`[{"id":${id},"role":"user"},{"id":${neighbour},"role":"user"}]`);
    await client.put("u/a", `[{"id":${id},"newer":${id}1}]`);
    await users.modify("a", ([user]) => [{ ...user, password: "p" }]);
    expect(await client.get("u/a")).toBe(`[{"id":${id},"newer":${id}1,"role":"user"}]`);
  }),
);

test(
  "a number that has lost digits cannot move to another path or key, and other numbers can",
  onStage(async ({ client }) => {
    const users = client.collection("u/");
    const refused = [
      [`{"id":${id}}`, (user) => ({ ...user, owner: user.id })],
      [`[1,${id}]`, (list) => list.slice(1)],
      [`[${id},${neighbour}]`, (list) => list.slice(1)],
      [`[{"id":${id},"n":1},{"id":${neighbour},"n":2}]`, (list) => list.reverse()],
    ];
    for (const [stored, next] of refused) {
      await client.put("u/a", stored);
      expect((await errorOf(users.modify("a", next))).message).toContain(
        "more digits than JavaScript can hold",
      );
      expect(await client.get("u/a")).toBe(stored);
    }
    await client.put("u/a", `{"id":${id}}`);
    for (const copy of [
      (tx, value) => tx.putJson("b", value),
      (tx, value) => tx.collection(users).modify("b", () => value),
    ])
      expect((await errorOf(client.transact(async (tx) => copy(tx, await tx.getJson("u/a"))))).name).toBe(
        "TypeError",
      );

    await client.put(
      "u/a",
      `\ufeff{"ids":[${id},${neighbour}], "x":0.30000000000000004, "s":"\\"${id}\\\\", "old":${id}1}`,
    );
    await users.modify("a", ({ ids, x, s }) => ({ ids: [...ids, 1], y: x, s, old: 2 }));
    expect(await client.get("u/a")).toBe(
      `{"ids":[${id},${neighbour},1],"y":0.30000000000000004,"s":"\\"${id}\\\\","old":2}`,
    );
  }),
);

test(
  "a value that JSON would turn into null or empty is refused by every write",
  onStage(async ({ client }) => {
    const any = client.collection("a/");
    const writes = [
      (value) => client.putJson("a", value),
      (value) => any.put("a", value),
      (value) => any.modify("a", () => value),
      (value) => client.transact((tx) => tx.putJson("a", value)),
    ];
    const wrong = [
      ...[Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, Object(Number.NaN), new Date("x")],
      ...[
        new Error("boom"),
        Object.assign(new RangeError("boom"), { code: 1 }),
        /a/,
        [Promise.resolve()],
        new WeakMap(),
      ],
      ...[new ArrayBuffer(4), new Uint8Array(4), new Map(), [() => {}]],
    ];
    for (const write of writes)
      for (const value of wrong.flatMap((each) => [each, { field: each }]))
        expect((await errorOf(write(value))).message).toMatch(/^Cannot put .* as JSON/);
    expect(await client.count()).toBe(0);
    const tagged = Object.assign(Object.create({ [Symbol.toStringTag]: "Money" }), { cents: 1 });
    await client.putJson("a", [
      new Date(0),
      undefined,
      { gone: undefined },
      { toJSON: () => null },
      tagged,
      Object.create(null),
    ]);
    expect(await client.get("a")).toBe('["1970-01-01T00:00:00.000Z",null,{},null,{"cents":1},{}]');
  }),
);

test(
  "each item of an array is stripped by its own variant of a union",
  onStage(async ({ client }) => {
    const variants = [
      z.object({ t: z.literal("a"), token: z.string() }),
      z.object({ t: z.literal("b") }),
    ] as const;
    const lists = client.collection("a/", z.array(z.discriminatedUnion("t", variants)));
    const [a, b] = [
      { t: "a", token: "x" },
      { t: "b", token: "secret" },
    ] as const;
    await lists.put("a", [a, b]);
    await lists.modify("a", (list) => [b, ...list]);
    expect(await client.getJson("a/a")).toEqual([{ t: "b" }, a, { t: "b" }]);
  }),
);

test(
  "tx.rename and modify move a value to another collection with its unknown fields",
  onStage(async ({ client }) => {
    await client.put("open/a", '{"price":2500,"stock":9,"supplier":"north"}');
    await client.transact(async (tx) => {
      await tx.rename("open/a", "done/b");
      await tx.collection(client.collection("done/", Item)).modify("b", sell);
    });
    expect(await client.get("done/b")).toBe('{"price":2500,"stock":8,"supplier":"north"}');
  }),
);

test(
  "a double that was printed with 17 digits may move, unless it is a whole number",
  onStage(async ({ client }) => {
    const values = client.collection("a/");
    await client.put("a/a", '{"rate":0.10000000000000001,"all":[1,0.20000000000000001]}');
    await values.modify("a", (value) => ({ ...value, all: value.all.slice(1), step: 0.1 }));
    expect(await client.get("a/a")).toBe('{"rate":0.10000000000000001,"all":[0.2],"step":0.1}');
    for (const digits of ["72057594037927936", "0.10000000000000002001"]) {
      await client.put("a/a", `[1,${digits}]`);
      expect(await errorOf(values.modify("a", (list) => list.slice(1)))).toBeInstanceOf(TypeError);
    }
  }),
);

test(
  "modify stores an unknown field only with a value that it or its transaction has read",
  onStage(async ({ client }) => {
    const lists = client.collection("l/", z.object({ cards: z.array(z.object({ id: z.number() })) }));
    const card = { id: 1, note: "newer" };
    await client.putJson("l/todo", { cards: [card], password: "old" });
    for (const [next, field] of [
      [(list) => ({ ...list, password: "new" }), "password"],
      [() => ({ cards: [{ ...card, note: "other" }] }), "cards.note"],
    ])
      expect((await errorOf(lists.modify("todo", next))).message).toContain(`output lacks: "${field}"`);
    const signups = client.collection("s/", z.object({ token: z.string() }));
    await signups.put("1", { token: "secret" });
    await client.transact(async (tx) => {
      const signup = await tx.collection(signups).get("1");
      let moved;
      await tx.collection(lists).modify("todo", (list) => {
        moved = list.cards.pop();
        return list;
      });
      await tx.collection(lists).modify("done", () => ({ cards: [moved], password: "new", ...signup }));
    });
    expect([await client.getJson("l/todo"), await client.getJson("l/done")]).toEqual([
      { cards: [], password: "old" },
      { cards: [card] },
    ]);
  }),
);

test(
  "modify stores no field that another collection declares and hides",
  onStage(async ({ client }) => {
    const Login = z.object({ nick: z.string(), password: z.string() }).transform(({ nick }) => ({ nick }));
    const [logins, form] = [
      client.collection("l/", Login, { storeAsGiven: true }),
      { nick: "al", password: "p" },
    ];
    await client.transact(async (tx) => {
      for (let round = 0; round < 2; round++) await tx.collection(logins).modify("1", () => form);
      await tx.collection(client.collection("u/", z.object({ nick: z.string() }))).modify("1", () => form);
    });
    expect([await client.getJson("l/1"), await client.getJson("u/1")]).toEqual([form, { nick: "al" }]);
  }),
);

test(
  "modify stores no stripped field of a value that was read without a schema",
  onStage(async ({ client }) => {
    const users = client.collection("u/", z.object({ nick: z.string() }));
    for (const key of ["signup/1", "u/old"]) await client.putJson(key, { nick: "al", [key]: "hidden" });
    await client.transact(async (tx) => {
      const [form, old] = [await tx.getJson("signup/1"), await tx.getJson("u/old")];
      await tx.collection(users).modify("new", () => ({ ...form, ...old }));
    });
    expect(await client.getJson("u/new")).toEqual({ nick: "al" });
  }),
);

test(
  "a put expands a recursive schema no further than the value goes",
  onStage(async ({ client }) => {
    let depth = 0;
    const treeOf = () =>
      z.object({
        value: z.number(),
        get children() {
          if (++depth > 1000) throw new Error("the schema is expanded without end");
          return z.array(treeOf()).optional();
        },
      });
    await client.collection("a/", treeOf()).put("a", { value: 1, extra: 1 });
    expect(await client.get("a/a")).toBe('{"value":1}');
  }),
);

const Seat = z.object({ slot: z.number(), name: z.string() });
const [ada, bob] = ["ada", "bob"].map((name, at) => ({ slot: at + 1, name, email: `${name}@x` }));

test(
  "modify does not turn a number beyond the range of JavaScript into null",
  onStage(async ({ client }) => {
    await client.put("a/a", '{"balance":1,"huge":1e400}');
    const call = client.collection("a/", Account).modify("a", (account) => ({ ...account, balance: 2 }));
    expect(await errorOf(call)).toBeInstanceOf(TypeError);
    expect(await client.get("a/a")).toBe('{"balance":1,"huge":1e400}');
  }),
);

test(
  "tx.rename takes array keys, and modify after it changes the moved values",
  onStage(async ({ client }) => {
    const seats = client.collection(["seats"], Seat);
    await client.collection(["seats"]).put([1], ada);
    await client.collection(["seats"]).put([2], bob);
    await client.transact(async (tx) => {
      await tx.rename(["seats", 1], ["spare", 1]);
      await tx.namespace(["seats"]).rename([2], [1]);
      await tx.rename(["spare", 1], ["seats", 2]);
      for (const slot of [1, 2]) await tx.collection(seats).modify([slot], (seat) => ({ ...seat, slot }));
    });
    expect(await client.collection(["seats"]).getMany([[1], [2]])).toEqual([
      { ...bob, slot: 1 },
      { ...ada, slot: 2 },
    ]);
  }),
);

test(
  "putIfRevision keeps its position among the client's writes while it reads, and frees it if it fails",
  onStage(async ({ client }) => {
    const accounts = client.collection("a/", Account);
    const revision = await accounts.put("a", { balance: 1 });
    const [before, isWritten, invalid, after] = await Promise.all([
      client.put("before", ""),
      accounts.putIfRevision("a", { balance: 2 }, revision, { replace: true }),
      errorOf(accounts.putIfRevision("b", { balance: "2" }, revision, { replace: true })),
      client.put("after", ""),
    ]);
    expect([isWritten, invalid.code]).toEqual([true, "NotValid"]);
    expect([before, (await accounts.getEntry("a")).revision, after]).toEqual(
      [1, 2, 3].map((at) => revision + at),
    );
  }),
);
