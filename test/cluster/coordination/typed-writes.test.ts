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

for (const [name, writeBack] of Object.entries(writeBacks)) {
  test(
    `after ${name}, a put that would apply a transform again needs replace`,
    onStage(async ({ client }) => {
      const items = client.collection("items/", Item);
      for (const [stored, cause] of [
        ['{"price":2500,"stock":9}', "transforms a second time"],
        ['{"price":2500,"stock":9,"supplier":"north"}', "transforms a second time"],
      ]) {
        await client.put("items/a", stored);
        const error = await errorOf(writeBack(client, items, sell));
        expect([error.name, await client.get("items/a")]).toEqual(["TypeError", stored]);
        expect(error.message).toMatch(new RegExp(`"items/a".*${cause}.*modify.*{replace: true}`));
        await writeBack(client, items, () => ({ price: 1, stock: 2, supplier: "south" }), { replace: true });
        expect(await client.get("items/a")).toBe('{"price":1,"stock":2}');
      }
    }),
  );

  test(
    `after ${name}, a put changes only what the program has changed`,
    onStage(async ({ client }) => {
      const cases = [
        [z.coerce.date(), '"2027-01-01T00:00:00Z"'],
        [z.array(z.coerce.date()), '["2027-01-01T00:00:00.123456+02:00"]'],
        [
          z
            .string()
            .nullish()
            .transform((text) => text ?? ""),
          "null",
        ],
        [z.url({ normalize: true }), '"https://a.org"'],
        [z.coerce.string(), "1234567890123456789"],
        [z.object({ city: z.string() }), '{"newer":{"id":1234567890123456789},"city":"x"}'],
      ];
      for (const [x, text] of cases) {
        await client.put("items/a", `{"x":${text},"stock":9,"gone":1}`);
        const items = client.collection(
          "items/",
          z.object({ stock: z.number(), gone: z.number().optional(), x }),
        );
        await writeBack(client, items, ({ gone: _, ...item }) => ({ ...sell(item), password: "p" }));
        expect(await client.get("items/a")).toBe(`{"x":${text},"stock":8}`);
      }
    }),
  );

  test(
    `after ${name}, a put is refused where a merge could lose or misplace a stored field`,
    onStage(async ({ client }) => {
      const Home = z.object({ city: z.string(), since: z.coerce.date().optional() });
      const Card = z.discriminatedUnion("t", [
        z.object({ t: z.literal("a") }),
        z.object({ t: z.literal("b"), pin: z.number().optional() }),
      ]);
      const schema = z.object({ list: z.array(Home), from: Home, to: Home, card: Card }).partial();
      const append = ({ list }) => ({ list: [...list, { city: "y" }] });
      const cases = [
        [{ list: [{ city: "x", newer: 1 }] }, append, /"newer".*array that has changed/],
        [{ list: [{ city: "x", since: "2027-01-01T00:00:00Z" }] }, append, /"since".*array that has changed/],
        [
          { from: { city: "x", newer: 1 }, to: { city: "y" } },
          ({ from, to }) => ({ from: to, to: from }),
          /has moved/,
        ],
        [{ from: { city: "x", newer: 1 } }, ({ from }) => ({ list: [from] }), /has moved/],
        [{ card: { t: "a", pin: 1 } }, () => ({ card: { t: "b" } }), /read differently/],
      ];
      for (const [stored, next, cause] of cases) {
        await client.putJson("items/a", stored);
        expect((await errorOf(writeBack(client, client.collection("items/", schema), next))).message).toMatch(
          cause,
        );
        expect(await client.getJson("items/a")).toEqual(stored);
      }
    }),
  );

  test(
    `after ${name}, a put passes if the schema only adds defaults, normalizes, or changes the shape`,
    onStage(async ({ client }) => {
      const cases = [
        [{ tag: z.string().default("new") }, {}, sell, { tag: "new" }],
        [{ id: z.string().default(() => crypto.randomUUID()) }, {}, sell, { id: expect.any(String) }],
        [
          { at: z.coerce.date() },
          { at: "2027-01-01T00:00:00.000Z" },
          sell,
          { at: "2027-01-01T00:00:00.000Z" },
        ],
        [{ name: z.string().trim() }, { name: " ada " }, sell, { name: "ada" }],
        [
          { tags: z.string().transform((text) => text.split(",")) },
          { tags: "a,b" },
          (item) => ({ ...sell(item), tags: item.tags.join() }),
          { tags: "a,b" },
        ],
      ];
      for (const [shape, stored, next, expected] of cases) {
        await client.putJson("items/a", { stock: 9, ...stored });
        await writeBack(client, client.collection("items/", z.object({ stock: z.number(), ...shape })), next);
        expect(await client.getJson("items/a")).toEqual({ stock: 8, ...expected });
      }
    }),
  );
}

test(
  "a put is not checked against an invalid value, a stale revision, or a value that was read as it is stored",
  onStage(async ({ client }) => {
    const items = client.collection("items/", Item);
    for (const invalid of ["no JSON", '{"price":"1"}']) {
      const revision = await client.put("items/a", invalid);
      expect(await items.putIfRevision("a", { price: 100, stock: 1 }, revision)).toBe(true);
      expect(await items.putIfRevision("a", { price: 100, stock: 1 }, revision)).toBe(false);
      await client.put("items/a", invalid);
      await client.transact(async (tx) => {
        await errorOf(tx.collection(items).get("a"));
        tx.collection(items).put("a", { price: 100, stock: 1 });
      });
    }
    await client.put("items/a", '{"price":2500,"stock":9,"supplier":"north"}');
    await client.transact(async (tx) => tx.collection(items).put("a", sell(await tx.getJson("items/a"))));
    expect(await client.get("items/a")).toBe('{"price":2500,"stock":8,"supplier":"north"}');
  }),
);

test(
  "a transaction that reads its own put cannot write that output back either",
  onStage(async ({ client }) => {
    const items = client.collection("items/", Item);
    const twice = client.transact(async (tx) => {
      tx.collection(items).put("a", { price: 2500, stock: 9 });
      tx.collection(items).put("a", sell(await tx.collection(items).get("a")));
    });
    expect((await errorOf(twice)).message).toContain("transforms a second time");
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

class Hidden {
  readonly #nick;
  constructor(nick) {
    this.#nick = nick;
  }
  get nick() {
    return this.#nick;
  }
}
let ticks = 0;
const optional = z.object({ nick: z.string().optional() });

test.each([
  ["renames it", optional.transform(({ nick }) => ({ alias: nick }))],
  [
    "renames it, with a default of the same value",
    optional.transform(({ nick }) => ({ alias: nick ?? "ada" })),
  ],
  ["renames it, beside a clock", optional.transform(({ nick }) => ({ alias: nick, at: ticks++ >> 2 }))],
  ["salts it", optional.transform(({ nick }) => ({ hash: nick && nick + ticks++ }))],
  ["keeps it in a private field", optional.transform(({ nick }) => new Hidden(nick))],
  ["keeps it in a function", optional.transform(({ nick }) => ({ greet: () => nick }))],
  ["keeps it in a Map", optional.transform(({ nick }) => new Map([[1n, nick]]))],
  ["returns only it", optional.transform(({ nick }) => nick)],
  [
    "strips its input in place",
    { "~standard": { version: 1, validate: (value) => delete value.password && { value } } },
  ],
])("a put keeps a field and drops the password if the schema %s", (_, schema) =>
  onStage(async ({ client }) => {
    for (let round = 0; round < 4; round++) {
      await client.collection("a/", schema).put("1", { password: "p", nick: "ada" });
      expect(await client.get("a/1")).toBe('{"nick":"ada"}');
    }
  })(),
);

test(
  "a put of many renamed fields validates a bounded number of times",
  onStage(async ({ client }) => {
    let count = 0;
    const names = z.record(z.string(), z.number()).transform((all) => {
      count++;
      return Object.keys(all);
    });
    const value = { names: Object.fromEntries(Array.from({ length: 5000 }, (_, at) => [`name ${at}`, at])) };
    await client.collection("a/", z.object({ names })).put("1", { password: "p", ...value });
    expect(await client.getJson("a/1")).toEqual(value);
    expect(count).toBeLessThan(200);
  }),
);

const [id, neighbour] = ["1234567890123456789", "1234567890123456790"];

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

test.each([
  [z.object({ nick: z.string().optional(), name: z.string().optional() }), { nick: "al", name: "Alice" }],
  [
    z.object({ nick: z.string(), more: z.unknown().optional() }),
    { nick: "al", more: { a: 1, b: [{ c: 2 }] } },
  ],
  [z.object({ nick: z.string(), more: z.array(z.any()).optional() }), { nick: "al", more: [{ a: 1 }] }],
])("a declared field that no transform uses is stored, and no write-back drops it: %#", (shape, value) =>
  onStage(async ({ client }) => {
    const users = client.collection(
      "a/",
      shape.transform(({ nick }) => ({ nick })),
    );
    await users.put("a", { ...value, password: "p" });
    await writeBacks.get(client, users, (user) => user);
    expect(await client.getJson("a/a")).toEqual(value);
  })(),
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
    await client.putJson("a/a", [a, b]);
    expect((await errorOf(writeBacks.get(client, lists, (list) => list.reverse()))).message).toContain(
      'field "token"',
    );
  }),
);

test(
  "a write-back may set a field that the schema reads with a loss, but may not leave it as it was read",
  onStage(async ({ client }) => {
    const users = client.collection(
      "a/",
      z.object({ roles: z.array(z.enum(["user", "guest"]).catch("guest")) }),
    );
    await client.putJson("a/a", { roles: ["admin", "user"] });
    const reversing = writeBacks.get(client, users, ({ roles }) => ({ roles: roles.reverse() }));
    expect((await errorOf(reversing)).message).toContain('change the stored field "roles"');
    await writeBacks.get(client, users, () => ({ roles: ["user"] }));
    expect(await client.getJson("a/a")).toEqual({ roles: ["user"] });
  }),
);

test(
  "a transaction cannot move an output that would lose data, and can move the stored value",
  onStage(async ({ client }) => {
    const [open, done] = [client.collection("open/", Item), client.collection("done/", Item)];
    const move = (next, to = done, deletes = "after", options = {}) =>
      client.transact(async (tx) => {
        const item = await tx.collection(open).get("a");
        if (deletes === "before") tx.collection(open).delete("a");
        tx.collection(to).put("b", next(item), options);
        if (deletes === "after") tx.collection(open).delete("a");
      });
    for (const stored of ['{"price":2500,"stock":9}', '{"price":0,"stock":9,"supplier":"north"}']) {
      await client.put("open/a", stored);
      for (const next of [(item) => item, sell])
        for (const to of [open, done])
          for (const deletes of ["before", "after"])
            expect((await errorOf(move(next, to, deletes))).message).toContain("tx.rename(from, to)");
      await move(() => ({ price: 700, stock: 9 }), done, "never");
      await move(sell, done, "never", { replace: true });
      await client.transact(async (tx) => {
        await tx.rename("open/a", "done/b", { overwrite: true });
        await tx.collection(done).modify("b", sell);
      });
      expect(await client.get("done/b")).toBe(stored.replace("9", "8"));
    }
    await client.put("open/a", '{"price":2500,"stock":9}');
    await move((item) => item, client.collection("new/", z.object({ price: z.number(), stock: z.number() })));
    expect(await client.get("new/b")).toBe('{"price":25,"stock":9}');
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

const Account = z.object({ balance: z.number() });

test(
  "a value that equals another key's output counts as moved only if that key goes, or if it would be merged",
  onStage(async ({ client }) => {
    const accounts = client.collection("a/", Account);
    const [ada, bob] = ['{"balance":100,"old":1}', '{"balance":5}'];
    const rows = [
      [(view) => view.put("new", { balance: 100 }), [ada, bob, '{"balance":100}']],
      [(view) => view.put("bob", { balance: 100 }), [ada, '{"balance":100}']],
      [(view) => view.put("ada", { balance: 6 }), ['{"balance":6,"old":1}', bob]],
      [(view) => view.put("ada", { balance: 5 })],
      [(view) => [view.put("bob", { balance: 100 }), view.put("ada", { balance: 5 })]],
      ...[
        (view) => view.delete("ada"),
        (view) => view.deleteRange({ prefix: "ad" }),
        (view) => view.put("ada", { balance: 0 }, { replace: true }),
      ].flatMap((remove) => [
        [(view) => [remove(view), view.put("new", { balance: 100 })]],
        [(view) => [view.put("new", { balance: 100 }), remove(view)]],
      ]),
      [(view) => [view.delete("ada"), view.put("ada", { balance: 1 })]],
      [(view) => [1, 2].map((balance) => view.put("ada", { balance })), ['{"balance":2,"old":1}', bob]],
      [
        async (view) => (await view.rename("ada", "new")) && view.put("new", { balance: 7 }),
        [bob, '{"balance":7,"old":1}'],
      ],
    ];
    for (const [write, expected] of rows) {
      await client.batch([
        { type: "put", key: "a/ada", value: ada },
        { type: "put", key: "a/bob", value: bob },
        { type: "delete", key: "a/new" },
      ]);
      const call = client.transact(async (tx) => {
        await tx.collection(accounts).getMany(["ada", "bob"]);
        await write(tx.collection(accounts));
      });
      if (expected === undefined) expect(await errorOf(call), `${write}`).toBeInstanceOf(TypeError);
      else await call;
      expect((await client.scan().toArray()).map(({ valueText }) => valueText)).toEqual(
        expected ?? [ada, bob],
      );
    }
  }),
);

test(
  "modify stores an unknown field only with a value that it or its transaction has read",
  onStage(async ({ client }) => {
    const lists = client.collection("l/", z.object({ cards: z.array(z.object({ id: z.number() })) }));
    const card = { id: 1, note: "newer" };
    await client.putJson("l/todo", { cards: [card], password: "old" });
    await lists.modify("todo", (list) => ({ ...list, password: "new" }));
    const changing = lists.modify("todo", () => ({ cards: [{ ...card, note: "other" }] }));
    expect((await errorOf(changing)).message).toMatch(/item of an array.*"note"/);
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

const camel = (value) =>
  Object.fromEntries(
    Object.entries(value).map(([name, part]) => [
      name.replace(/_(.)/g, (_, letter) => letter.toUpperCase()),
      part,
    ]),
  );
const Admin = z.object({ id: z.number(), isAdmin: z.boolean().default(false) });

test.each([
  z.preprocess(camel, Admin),
  z.preprocess(camel, Admin.extend({ isAdmin: z.boolean().catch(false) })),
  z.preprocess((user) => ({ ...user, isAdmin: user.isAdmin ?? user.is_admin }), Admin),
  z.preprocess(({ is_admin, ...user }) => ({ isAdmin: is_admin === true, ...user }), Admin),
])("a field that a preprocess renames is written, and is never stored under both names: %#", (schema) =>
  onStage(async ({ client }) => {
    const users = client.collection("a/", schema);
    const [before, after] = [true, false].map((is_admin) => ({ id: 1, is_admin }));
    for (const write of [
      () => users.put("a", after),
      () => users.modify("a", () => after),
      () => writeBacks.get(client, users, () => after),
    ]) {
      await client.putJson("a/a", before);
      await write();
      expect(await client.getJson("a/a")).toEqual(after);
    }
    await client.putJson("a/a", before);
    for (const change of [{ isAdmin: false }, { id: 2 }]) {
      const error = await errorOf(writeBacks.get(client, users, (user) => ({ ...user, ...change })));
      expect([error.name, await client.getJson("a/a")]).toEqual(["TypeError", before]);
    }
  })(),
);

test(
  "modify writes a field that the schema reads in the stored value, although it ignores it in the new one",
  onStage(async ({ client }) => {
    const schema = z.preprocess((user) => ({ id: user.id, isAdmin: user.isAdmin ?? user.is_admin }), Admin);
    const after = { id: 1, isAdmin: false, is_admin: false };
    await client.putJson("a/a", { id: 1, is_admin: true });
    await client.collection("a/", schema).modify("a", () => after);
    expect(await client.getJson("a/a")).toEqual(after);
  }),
);

const Nick = z.object({ nick: z.string(), active: z.boolean().default(true) });

test.each([
  (value) => ({ ...value }),
  (value) => structuredClone(value),
  (value) => ({ ...value, nick: value.nick.trim() }),
  (value) => JSON.parse(JSON.stringify(value)),
  (value) =>
    Object.fromEntries(
      Object.entries(value).map(([name, part]) => [name, part === true || String(part).trim()]),
    ),
  camel,
])("a field that a preprocess only copies is not stored: %#", (copy) =>
  onStage(async ({ client }) => {
    const body = { nick: "al", password: "p", owner: true };
    const users = client.collection("a/", z.preprocess(copy, Nick));
    await users.put("1", body);
    expect(await client.getJson("a/1")).toEqual({ nick: "al" });

    await client.putJson("a/1", { nick: "al", password: "old" });
    await users.modify("1", () => ({ ...body, nick: "bo" }));
    expect(await client.getJson("a/1")).toEqual({ nick: "bo", password: "old" });
    await client.transact(async (tx) => {
      const user = await tx.collection(users).get("1");
      tx.collection(users).put("1", { ...user, nick: "cy" });
    });
    expect(await client.getJson("a/1")).toMatchObject({ nick: "cy", password: "old" });

    const team = z.object({
      scores: z.record(z.string(), z.number()),
      users: z.array(z.preprocess(copy, Nick)),
    });
    await client.collection("t/", team).put("1", { scores: { al: 1 }, users: [body, body] });
    expect(await client.getJson("t/1")).toEqual({
      scores: { al: 1 },
      users: [{ nick: "al" }, { nick: "al" }],
    });

    const strict = client.collection("a/", z.preprocess(copy, Nick.strict()));
    expect((await errorOf(strict.put("1", body))).code).toBe("NotValid");
  })(),
);

test.each([
  z.record(z.string(), z.unknown()),
  z.looseObject({}),
  z.unknown().transform((value) => ({ ...value })),
])(
  "a hidden payload is stored whole, also if it has a name that the schema declares elsewhere: %#",
  (payload) =>
    onStage(async ({ client }) => {
      const event = { id: "e", payload: { id: "charge", amount: 5 } };
      await client
        .collection(
          "e/",
          z.object({ id: z.string(), payload }).transform(({ id }) => id),
        )
        .put("1", event);
      expect(await client.getJson("e/1")).toEqual(event);
    })(),
);

test(
  "modify stores no field that another collection declares and hides",
  onStage(async ({ client }) => {
    const Login = z.object({ nick: z.string(), password: z.string() }).transform(({ nick }) => ({ nick }));
    const [logins, form] = [client.collection("l/", Login), { nick: "al", password: "p" }];
    await client.transact(async (tx) => {
      await tx.collection(logins).modify("1", () => form);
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

const nextJob = { id: "second", tries: 0 };

test.each([
  (_, jobs) => jobs.modify("current", () => nextJob),
  (_, jobs) => jobs.put("current", nextJob),
  (_, jobs) => jobs.put("current", { ...nextJob, tries: 1 }),
  (tx) => tx.putJson("j/current", null),
  (tx) => tx.put("j/current", ""),
])("a copy is refused as a move if its source then loses the unknown fields: %#", (overwrite) =>
  onStage(async ({ client }) => {
    const jobs = client.collection("j/", z.object({ id: z.string(), tries: z.number() }));
    await client.putJson("j/current", { id: "first", tries: 1, newer: "x" });
    const archive = (then) =>
      client.transact(async (tx) => {
        tx.collection(jobs).put("done", await tx.collection(jobs).get("current"));
        await then(tx, tx.collection(jobs));
      });
    expect((await errorOf(archive(overwrite))).message).toContain("tx.rename");
    await archive((_, typed) => typed.modify("current", (job) => ({ ...job, tries: 2 })));
    expect(await client.getJson("j/current")).toEqual({ id: "first", tries: 2, newer: "x" });
  })(),
);

const shallow = (value) => ({ ...value });
const Loose = z.looseObject({ nick: z.string() });

test.each([
  Loose.transform(({ nick }) => ({ nick })),
  z.record(z.string(), z.unknown()).transform(({ nick }) => ({ nick })),
  z.preprocess(shallow, Loose).transform(({ user_age: _, ...rest }) => rest),
  z
    .preprocess(shallow, z.object({ nick: z.string(), user_age: z.number() }))
    .transform(({ nick }) => ({ nick })),
  z.preprocess(camel, z.object({ nick: z.string(), userAge: z.number().catch(7) })),
  z.preprocess(
    shallow,
    z.object({ nick: z.string(), user_age: z.unknown() }).transform(({ nick }) => ({ nick })),
  ),
  z.preprocess(
    camel,
    z
      .lazy(() => z.object({ nick: z.string(), userAge: z.number().catch(0) }))
      .transform(({ nick }) => ({ nick })),
  ),
  z.unknown().transform((user) => ({
    nick: z.object({ nick: z.string(), user_age: z.unknown() }).parse({ ...user }).nick,
  })),
  z.preprocess((user) => ({ ...user, isBaby: user.user_age === 0 }), Nick.extend({ isBaby: z.boolean() })),
])("a field that the schema accepts or uses is stored, although it is enumerated and hidden: %#", (schema) =>
  onStage(async ({ client }) => {
    await client.collection("a/", schema).put("1", { nick: "al", user_age: 7 });
    expect(await client.getJson("a/1")).toEqual({ nick: "al", user_age: 7 });
  })(),
);

test(
  "modify changes a field that a preprocess compares in its copy",
  onStage(async ({ client }) => {
    const compare = (user) => ((copy) => ({ ...copy, isAdmin: copy.role === "admin" }))({ ...user });
    await client.putJson("a/a", { id: 1, role: "admin" });
    await client.collection("a/", z.preprocess(compare, Admin)).modify("a", () => ({ id: 1, role: "guest" }));
    expect(await client.getJson("a/a")).toEqual({ id: 1, role: "guest" });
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

const Seat = z
  .object({
    row: z.number(),
    slot: z.number(),
    name: z.string(),
    city: z.string(),
    plan: z.enum(["free", "pro"]).catch("free"),
    at: z.coerce.date(),
  })
  .partial();
const [ada, bob, eve] = ["ada", "bob", "eve"].map((name, at) => ({ slot: at + 1, name, email: `${name}@x` }));
const goDate = (day) => `2027-01-0${day}T00:00:00.123456789Z`;

/** Each row has the stored objects, a function of their outputs, and the result, unless the write is refused. */
const moves = {
  "a swap that keeps the slots": [
    { a: ada, b: bob },
    ({ a, b }) => ({ a: { ...b, slot: 1 }, b: { ...a, slot: 2 } }),
  ],
  "a swap that keeps most fields": [
    { a: { ...ada, row: 1 }, b: { ...bob, row: 2 } },
    ({ a, b }) => ({ a: { ...b, slot: 1, row: 1 }, b: { ...a, slot: 2, row: 2 } }),
  ],
  "a swap with an object that has no unknown field": [
    { a: { slot: 1, name: "ada" }, b: bob },
    ({ a, b }) => ({ a: { ...b, slot: 1 }, b: { ...a, slot: 2 } }),
  ],
  "a swap of a value that the schema hides": [
    { a: { name: "ada", plan: "enterprise" }, b: { name: "bob", plan: "free" } },
    ({ a, b }) => ({ a: b, b: a }),
  ],
  "a swap that overwrites a value that the schema hides": [
    { a: { plan: "enterprise" }, b: { plan: "pro" }, c: ada },
    ({ a, b }) => ({ a: b, b: a, c: { slot: 1, name: "ada" } }),
  ],
  "a rotation": [
    { a: ada, b: bob, c: eve },
    ({ a, b, c }) => ({ a: { ...b, slot: 1 }, b: { ...c, slot: 2 }, c: { ...a, slot: 3 } }),
  ],
  "a rotation of numbers": [
    { a: { slot: 1, e: 1 }, b: { slot: 2, e: 2 }, c: { slot: 3, e: 3 } },
    ({ a, b, c }) => ({ a: b, b: c, c: a }),
  ],
  "a shift": [{ a: ada, b: bob }, ({ a }) => ({ a: { slot: 1, name: "new" }, b: { ...a, slot: 2 } })],
  "a move onto unknown fields": [
    { a: ada, b: { slot: 2, name: "bob" } },
    ({ b }) => ({ a: { ...b, slot: 1 } }),
  ],
  "a move with a change": [{ a: ada }, ({ a }) => ({ b: { ...a, slot: 2 } })],
  "increments that pass each other's values": [
    { a: ada, b: bob, c: eve },
    ({ a, b, c }) => ({ a: { ...a, slot: 2 }, b: { ...b, slot: 3 }, c: { ...c, slot: 4 } }),
    { a: { ...ada, slot: 2 }, b: { ...bob, slot: 3 }, c: { ...eve, slot: 4 } },
  ],
  "a field that gets the value which another object keeps": [
    { a: { ...ada, city: "x" }, b: { ...bob, city: "y" } },
    ({ a, b }) => ({ a: { ...a, city: "y" }, b }),
    { a: { ...ada, city: "y" }, b: { ...bob, city: "y" } },
  ],
  "an exchange of one number among several fields": [
    { a: { ...ada, city: "x" }, b: { ...bob, city: "y" } },
    ({ a, b }) => ({ a: { ...a, slot: 2 }, b: { ...b, slot: 1 } }),
    { a: { ...ada, city: "x", slot: 2 }, b: { ...bob, city: "y", slot: 1 } },
  ],
  "an exchange beside dates that stay": [
    { a: { city: "x", at: goDate(1) }, b: { city: "y", at: goDate(2) } },
    ({ a, b }) => ({ a: { ...a, city: "y" }, b: { ...b, city: "x" } }),
    { a: { city: "y", at: goDate(1) }, b: { city: "x", at: goDate(2) } },
  ],
  "a removal beside a change": [
    { a: ada, b: bob },
    ({ a }) => ({ a: { ...a, slot: 7 } }),
    { a: { ...ada, slot: 7 } },
  ],
};

test.each(Object.keys(moves))(
  "between keys and within a value, each object keeps its stored data: %s",
  (name) =>
    onStage(async ({ client }) => {
      const [stored, next, expected] = moves[name];
      const check = async (call, read) => {
        if (expected === undefined) expect(await errorOf(call)).toBeInstanceOf(TypeError);
        else await call;
        expect(await read()).toEqual(expected ?? stored);
      };
      const seats = client.collection("s/", Seat);
      const all = async (keys) =>
        Object.fromEntries((await keys.scan().toArray()).map(({ key, value }) => [key, value]));
      for (const order of [
        ["a", "b", "c"],
        ["c", "b", "a"],
      ]) {
        for (const key of order)
          await (stored[key] ? client.putJson(`s/${key}`, stored[key]) : seats.delete(key));
        const call = client.transact(async (tx) => {
          const view = tx.collection(seats);
          const values = next(await all(view));
          for (const key of order) values[key] ? view.put(key, values[key]) : view.delete(key);
        });
        await check(call, () => all(client.collection("s/")));
      }
      await client.putJson("v/a", stored);
      const values = client.collection("v/", z.record(z.string(), Seat));
      await check(writeBacks.putIfRevision(client, values, next), () => client.getJson("v/a"));
    })(),
);

test(
  "an object cannot leave its stored data behind when it moves out of a value, or is copied onto another key",
  onStage(async ({ client }) => {
    const boards = client.collection("b/", z.record(z.string(), z.record(z.string(), Seat)));
    const seats = client.collection("s/", Seat);
    await client.putJson("b/a", { todo: { j: ada }, done: {} });
    await client.putJson("b/b", { done: {} });
    await client.putJson("s/a", { ...ada, city: "x" });
    await client.putJson("s/b", { ...bob, city: "y" });
    for (const write of [
      (view, _, job) => view.put("a", { todo: {}, done: { j: job } }),
      (view) => view.put("a", { todo: {}, done: { j: { slot: 8, name: "new" } } }),
      (view, _, job) => [view.put("a", { todo: {}, done: {} }), view.put("b", { done: { j: job } })],
      (view, other, job) => [other.put("new", job), view.put("a", { todo: {}, done: {} })],
      async (_, other) => other.put("a", { ...(await other.getMany(["a", "b"]))[1], slot: 1 }),
    ]) {
      const call = client.transact(async (tx) => {
        const [board] = await tx.collection(boards).getMany(["a", "b"]);
        await write(tx.collection(boards), tx.collection(seats), { ...board.todo.j, slot: 9 });
      });
      expect((await errorOf(call)).message, `${write}`).toMatch(/has moved|tx\.rename/);
    }
  }),
);

test(
  "a merge does not turn a number beyond the range of JavaScript into null",
  onStage(async ({ client }) => {
    await client.put("a/a", '{"slot":1,"huge":1e400}');
    const call = writeBacks.get(client, client.collection("a/", Seat), () => ({ slot: 2 }));
    expect(await errorOf(call)).toBeInstanceOf(TypeError);
    expect(await client.get("a/a")).toBe('{"slot":1,"huge":1e400}');
  }),
);

test(
  "two counters of one value go up, although one reaches the other's old number",
  onStage(async ({ client }) => {
    const Count = z.object({ n: z.number() });
    await client.put("a/a", '{"day":{"n":4},"total":{"n":5,"unit":"x"}}');
    const counts = client.collection("a/", z.object({ day: Count, total: Count }));
    await writeBacks.get(client, counts, () => ({ day: { n: 5 }, total: { n: 6 } }));
    expect(await client.get("a/a")).toBe('{"day":{"n":5},"total":{"n":6,"unit":"x"}}');
  }),
);

test(
  "tx.rename takes array keys, and puts after it change the moved values",
  onStage(async ({ client }) => {
    const seats = client.collection(["seats"], Seat);
    await client.collection(["seats"]).put([1], ada);
    await client.collection(["seats"]).put([2], bob);
    await client.transact(async (tx) => {
      const [a, b] = await tx.collection(seats).getMany([[1], [2]]);
      await tx.rename(["seats", 1], ["spare", 1]);
      await tx.namespace(["seats"]).rename([2], [1]);
      await tx.rename(["spare", 1], ["seats", 2]);
      tx.collection(seats).put([1], { ...b, slot: 1 });
      tx.collection(seats).put([2], { ...a, slot: 2 });
    });
    expect(await client.collection(["seats"]).getMany([[1], [2]])).toEqual([
      { ...bob, slot: 1 },
      { ...ada, slot: 2 },
    ]);
  }),
);

test(
  "an empty array does not count as the empty object that was read",
  onStage(async ({ client }) => {
    const items = client.collection("a/", z.object({ x: z.unknown() }));
    await client.put("a/a", '{"x":{},"newer":1}');
    await writeBacks.get(client, items, () => ({ x: [] }));
    expect(await client.get("a/a")).toBe('{"x":[],"newer":1}');
  }),
);

test(
  "putIfRevision keeps its position among the client's writes while it reads, and frees it if it fails",
  onStage(async ({ client }) => {
    const accounts = client.collection("a/", Account);
    const revision = await accounts.put("a", { balance: 1 });
    const [before, isWritten, invalid, after] = await Promise.all([
      client.put("before", ""),
      accounts.putIfRevision("a", { balance: 2 }, revision),
      errorOf(accounts.putIfRevision("b", { balance: "2" }, revision)),
      client.put("after", ""),
    ]);
    expect([isWritten, invalid.code]).toEqual([true, "NotValid"]);
    expect([before, (await accounts.getEntry("a")).revision, after]).toEqual(
      [1, 2, 3].map((at) => revision + at),
    );
  }),
);
