/**
 * Programs that write through a schema, with what each must store. They are written against the forms that all schema
 * libraries have. This file imports nothing of kvraft or Bun, so that a test can compile it as an application is compiled.
 */
import { createHash } from "node:crypto";

export const zodForms = (z) => ({
  string: z.string(),
  number: z.number(),
  boolean: z.boolean(),
  unknown: z.unknown(),
  date: z.coerce.date(),
  coercedNumber: z.coerce.number(),
  lowerCase: z.string().trim().toLowerCase(),
  literal: (value) => z.literal(value),
  oneOf: (...values) => z.enum(values),
  object: (shape) => z.object(shape),
  loose: (shape) => z.object(shape).passthrough(),
  strict: (shape) => z.object(shape).strict(),
  array: (item) => z.array(item),
  record: (item) => z.record(z.string(), item),
  union: (...schemas) => z.union(schemas),
  tagged: (tag, ...schemas) => z.discriminatedUnion(tag, schemas),
  optional: (schema) => schema.optional(),
  nullable: (schema) => schema.nullable(),
  defaulted: (schema, draw) => schema.default(draw),
  caught: (schema, fallback) => schema.catch(fallback),
  refined: (schema, check) => schema.refine(check),
  transformed: (schema, change) => schema.transform(change),
  preprocessed: (change, schema) => z.preprocess(change, schema),
  defaultedAndTransformed: (schema, draw, change) => schema.default(draw).transform(change),
  optionalAndTransformed: (schema, change) => schema.optional().transform(change),
});

const [refused, notValid] = ["TypeError", "NotValid"];
const uuid = () => crypto.randomUUID();
const hash = (text) => createHash("sha256").update(text).digest("hex");
const salted = (text) => hash(uuid() + text);
const unseal = (text) => Buffer.from(text, "hex").toString();
const sealed = Buffer.from("SECRET").toString("hex");
const [ada, secret] = [{ name: "ada" }, { password: "SECRET" }];
const byN = (list) => list.toSorted((a, b) => a.n - b.n);
const rename = (user) => ({ ...user, name: "bob" });
const increment = (value) => ({ ...value, n: value.n + 1 });

/** Another program has stored `text`. If it has also stored `other`, a transaction first modifies that key. */
const stored = (text, other?, otherSchema?) => ({ storedText: text, other, otherSchema });

class Person {
  constructor(fields) {
    Object.assign(this, fields);
  }
}

/**
 * A program has a name, a schema, its steps, and the value that it stores or the error that it gets. A step is a value to
 * put, a function for `modify`, or the result of `stored`. "UUID", "NOW" and "COIN" stand for generated values.
 */
function programsOf(library, forms) {
  const { string, number, boolean, unknown, date, coercedNumber, lowerCase, literal, oneOf } = forms;
  const { object, loose, strict, array, record, union, tagged, optional, nullable, defaulted, caught } =
    forms;
  const { refined, transformed, preprocessed, defaultedAndTransformed, optionalAndTransformed } = forms;
  const User = object({ name: string });
  const Cart = object({ items: array(object({ sku: string })) });
  const Cents = object({ price: transformed(number, (cents) => cents / 100), stock: number });
  const Labelled = (form) =>
    transformed(form({ name: string }), (user) => ({ ...user, label: `Dr ${user.name}` }));
  const Migrated = preprocessed(
    (old) => (old.v === 1 ? { v: 2, full: old.name, n: old.n } : old),
    object({ v: literal(2), full: string, n: number }),
  );
  const Payment = tagged(
    "t",
    object({ t: literal("a"), n: number }),
    object({ t: literal("b"), n: number, pin: string }),
  );
  return [
    // A put stores its JSON, without the stripped fields and with the defaults.
    ["plain object", User, [ada], { name: "ada" }],
    ["extra field", User, [{ ...ada, ...secret }], { name: "ada" }],
    ["nested extra", object({ user: User }), [{ user: { ...ada, ...secret } }], { user: { name: "ada" } }],
    ["array extra", array(User), [[ada, { name: "b", ...secret }]], [{ name: "ada" }, { name: "b" }]],
    [
      "record extra",
      record(User),
      [{ a: { ...ada, ...secret }, b: ada }],
      { a: { name: "ada" }, b: { name: "ada" } },
    ],
    [
      "extra named __proto__",
      User,
      [JSON.parse('{"name":"a","__proto__":{"x":"SECRET"},"constructor":"SECRET"}')],
      { name: "a" },
    ],
    [
      "field of any type",
      object({ meta: unknown, name: string }),
      [{ meta: { a: { b: 1 } }, ...ada, ...secret }],
      { meta: { a: { b: 1 } }, name: "ada" },
    ],
    ["tagged union extra", Payment, [{ t: "a", n: 1, pin: "SECRET" }], { t: "a", n: 1 }],
    [
      "union in array",
      array(Payment),
      [
        [
          { t: "a", n: 1, pin: "SECRET" },
          { t: "b", n: 2, pin: "77" },
        ],
      ],
      [
        { t: "a", n: 1 },
        { t: "b", n: 2, pin: "77" },
      ],
    ],
    ["plain union", union(object({ a: number }), object({ b: number })), [{ b: 1, ...secret }], { b: 1 }],
    ["loose object", loose({ name: string }), [{ ...ada, more: 7 }], { name: "ada", more: 7 }],
    ["strict object", strict({ name: string }), [ada], { name: "ada" }],
    [
      "refinement and extra",
      refined(object({ a: number, b: number }), (o) => o.a < o.b),
      [{ a: 1, b: 2, ...secret }],
      { a: 1, b: 2 },
    ],
    [
      "optional and nullable",
      object({ a: optional(string), b: nullable(string), c: optional(number) }),
      [{ b: null, c: 1 }],
      { b: null, c: 1 },
    ],
    [
      "null becomes undefined",
      object({ a: transformed(nullable(string), (x) => x ?? undefined) }),
      [{ a: null }],
      { a: null },
    ],
    ...(library === "arktype"
      ? []
      : [
          [
            "missing becomes null",
            object({ name: string, a: optionalAndTransformed(string, (x) => x ?? null) }),
            [ada],
            { name: "ada" },
          ],
        ]),
    [
      "empty text becomes undefined",
      object({ a: transformed(string, (x) => x || undefined) }),
      [{ a: "" }],
      { a: "" },
    ],
    [
      "preprocess removes nulls",
      preprocessed(
        (u) => Object.fromEntries(Object.entries(u).filter(([, x]) => x !== null)),
        object({ name: string, a: optional(string) }),
      ),
      [{ ...ada, a: null }],
      { name: "ada" },
    ],
    [
      "constant default",
      object({
        name: string,
        role: defaulted(string, () => "user"),
        tags: defaulted(array(string), () => []),
      }),
      [ada],
      { name: "ada", role: "user", tags: [] },
    ],
    [
      "default that fails its check",
      object({
        name: string,
        mail: defaulted(
          refined(string, (s) => s.includes("@")),
          () => "",
        ),
      }),
      [ada],
      { zod3: notValid, valibot: notValid, arktype: notValid }[library] ?? { name: "ada" },
    ],
    [
      "generated id",
      object({ id: defaulted(string, uuid), name: string }),
      [ada],
      { name: "ada", id: "UUID" },
    ],
    [
      "generated id and extra",
      object({ id: defaulted(string, uuid), name: string }),
      [{ ...ada, ...secret }],
      { name: "ada", id: "UUID" },
    ],
    [
      "clock default",
      object({ at: defaulted(number, Date.now), name: string }),
      [ada],
      { name: "ada", at: "NOW" },
    ],
    [
      "clock default as date",
      object({ at: defaulted(date, () => new Date(Date.now())), name: string }),
      [ada],
      { name: "ada", at: "NOW" },
    ],
    [
      "coin default",
      object({
        b: defaulted(boolean, () => Math.random() < 0.5),
        g: defaulted(oneOf("a", "b"), () => (Math.random() < 0.5 ? "a" : "b")),
      }),
      [secret],
      { b: "COIN", g: "COIN" },
    ],
    [
      "generated ids in items",
      object({ items: array(object({ id: defaulted(string, uuid), n: number })) }),
      [{ items: [{ n: 1 }, { id: "x", n: 2 }, { n: 3 }] }],
      {
        items: [
          { n: 1, id: "UUID" },
          { id: "x", n: 2 },
          { n: 3, id: "UUID" },
        ],
      },
    ],
    [
      "generated object default",
      object({
        name: string,
        meta: defaulted(object({ id: string, at: number }), () => ({ id: uuid(), at: Date.now() })),
      }),
      [ada],
      { name: "ada", meta: { id: "UUID", at: "NOW" } },
    ],
    [
      "id from a transform's fallback",
      transformed(object({ id: optional(string), name: string }), (o) => ({ ...o, id: o.id ?? uuid() })),
      [ada],
      { name: "ada", id: "UUID" },
    ],
    [
      "id from a preprocess",
      preprocessed((o) => ({ id: uuid(), ...o }), object({ id: string, name: string })),
      [ada],
      { name: "ada", id: "UUID" },
    ],
    [
      "default Set",
      object({
        name: string,
        l: defaultedAndTransformed(
          array(string),
          () => [],
          (l) => new Set(l),
        ),
      }),
      [ada],
      { name: "ada", l: [] },
    ],
    ["coerced date", object({ at: date }), [{ at: new Date(5) }], { at: "1970-01-01T00:00:00.005Z" }],
    [
      "date with offset and nanoseconds",
      object({ at: date }),
      [{ at: "2026-01-01T00:00:00.123456789+02:00" }],
      { at: "2026-01-01T00:00:00.123456789+02:00" },
    ],
    [
      "date from milliseconds",
      object({ at: transformed(number, (ms) => new Date(ms)) }),
      [{ at: 1700000000000 }],
      { at: 1700000000000 },
    ],
    ["coerced number", object({ n: coercedNumber }), [{ n: "12" }], { n: "12" }],
    [
      "trim and lower case",
      object({ mail: lowerCase }),
      [{ mail: " A@X.io ", ...secret }],
      { mail: " A@X.io " },
    ],
    [
      "mask on reading",
      object({ card: transformed(string, (s) => `*${s.slice(-4)}`) }),
      [{ card: "11112222" }],
      { card: "11112222" },
    ],
    ["catch", object({ level: caught(oneOf("low", "high"), "low") }), [{ level: "root" }], { level: "root" }],
    ["computed field", Labelled(object), [{ ...ada, ...secret }], { name: "ada" }],
    ["computed field, then modify", Labelled(object), [ada, rename], { name: "bob" }],
    ["computed field, loose", Labelled(loose), [ada, rename], { name: "bob" }],
    [
      "computed plain text of a secret",
      transformed(object({ sealed: string }), (o) => ({ ...o, key: unseal(o.sealed) })),
      [{ sealed }],
      { sealed: "534543524554" },
    ],
    [
      "computed age",
      transformed(object({ at: number }), (o) => ({ ...o, age: Date.now() - o.at })),
      [{ at: 1 }],
      { at: 1 },
    ],
    [
      "computed age and extra",
      transformed(object({ at: number }), (o) => ({ ...o, age: Date.now() - o.at })),
      [{ at: 1, ...secret }],
      { at: 1 },
    ],
    [
      "computed method",
      transformed(User, (o) => ({ ...o, greet: () => o.name })),
      [{ ...ada, ...secret }],
      { name: "ada" },
    ],
    ["class instance", transformed(User, (o) => new Person(o)), [{ ...ada, ...secret }], { name: "ada" }],
    [
      "preprocess removes password",
      preprocessed(({ password, ...o }) => o, User),
      [{ ...ada, ...secret }],
      { name: "ada" },
    ],
    [
      "preprocess deletes in place",
      preprocessed((o) => {
        delete o.password;
        return o;
      }, User),
      [{ ...ada, ...secret }],
      { name: "ada" },
    ],
    [
      "preprocess with a loop",
      preprocessed((o) => {
        const c = {};
        for (const k in o) c[k] = o[k];
        return c;
      }, User),
      [{ ...ada, ...secret }],
      { name: "ada" },
    ],
    [
      "preprocess clones",
      preprocessed((o) => structuredClone(o), User),
      [{ ...ada, ...secret }],
      { name: "ada" },
    ],
    [
      "Set",
      object({ tags: transformed(array(string), (l) => new Set(l)) }),
      [{ tags: ["a", "b", "a"] }],
      { tags: ["a", "b", "a"] },
    ],
    [
      "Map of objects",
      transformed(record(User), (r) => new Map(Object.entries(r))),
      [{ a: { ...ada, ...secret } }],
      { a: { name: "ada" } },
    ],
    [
      "URL",
      object({ url: transformed(string, (s) => new URL(s)) }),
      [{ url: "https://example.com", ...secret }],
      { url: "https://example.com" },
    ],
    [
      "bigint",
      object({ id: transformed(string, BigInt) }),
      [{ id: "1234567890123456789", ...secret }],
      { id: "1234567890123456789" },
    ],
    ["text split", object({ l: transformed(string, (s) => s.split(",")) }), [{ l: "a,b" }], { l: "a,b" }],
    ["sorted numbers", transformed(array(number), (l) => l.toSorted()), [[3, 1, 2]], [3, 1, 2]],
    [
      "sorted objects",
      transformed(array(object({ n: number })), byN),
      [[{ n: 2, ...secret }, { n: 1 }]],
      [{ n: 2 }, { n: 1 }],
    ],
    [
      "filtered texts",
      transformed(array(string), (l) => l.filter((t) => t[0] !== "_")),
      [["_sys", "a"]],
      ["_sys", "a"],
    ],
    ["version 2 is put", Migrated, [{ v: 2, full: "ada", n: 1 }], { v: 2, full: "ada", n: 1 }],
    ["scalar number", number, [5], 5],
    ["scalar null", nullable(string), [null], null],
    ["scalar trimmed", lowerCase, [" A "], " A "],
    ["scalar date", date, [new Date(5)], "1970-01-01T00:00:00.005Z"],
    [
      "rounding and clamping",
      object({
        a: transformed(number, (x) => Math.round(x * 100) / 100),
        b: transformed(number, (x) => Math.min(x, 9)),
      }),
      [{ a: 1.239, b: 20 }],
      { a: 1.239, b: 20 },
    ],
    [
      "slug",
      object({ s: transformed(string, (s) => s.toLowerCase().replace(/\W+/g, "-")) }),
      [{ s: "A b!" }],
      { s: "A b!" },
    ],
    [
      "output with a cycle",
      transformed(object({ kids: array(User) }), (o) => {
        const p = { kids: o.kids.map((k) => ({ ...k })) };
        for (const k of p.kids) k.parent = p;
        return p;
      }),
      [{ kids: [ada, { name: "b", ...secret }] }],
      { kids: [{ name: "ada" }, { name: "b" }] },
    ],
    [
      "catch to undefined",
      object({ name: string, until: caught(number, undefined) }),
      [{ ...ada, until: "never" }],
      { valibot: refused, arktype: refused }[library] ?? { name: "ada" },
    ],

    // A put is refused if the schema renames, removes or converts what it checks.
    [
      "clock default, converted",
      object({ name: string, at: defaultedAndTransformed(number, Date.now, (ms) => new Date(ms)) }),
      [ada],
      refused,
    ],
    [
      "generated default, prefixed",
      object({ name: string, id: defaultedAndTransformed(string, uuid, (s) => `u_${s}`) }),
      [ada],
      refused,
    ],
    [
      "constant default, split",
      object({
        name: string,
        l: defaultedAndTransformed(
          string,
          () => "a,b",
          (s) => s.split(","),
        ),
      }),
      [ada],
      refused,
    ],
    [
      "seconds to deadline",
      object({ ttl: transformed(number, (s) => Date.now() + s * 1000) }),
      [{ ttl: 60 }],
      refused,
    ],
    [
      "trim and cut",
      object({ t: transformed(string, (s) => s.trim().slice(0, 4)) }),
      [{ t: "abc def" }],
      refused,
    ],
    [
      "escape",
      object({ t: transformed(string, (s) => s.replaceAll("&", "&amp;")) }),
      [{ t: "a&b" }],
      refused,
    ],
    ["computed field, strict", Labelled(strict), [ada], refused],
    [
      "rename",
      transformed(object({ first_name: string }), (o) => ({ firstName: o.first_name })),
      [{ first_name: "ada" }],
      refused,
    ],
    [
      "optional rename",
      transformed(object({ name: string, nick_name: optional(string) }), (o) => ({
        name: o.name,
        nickName: o.nick_name,
      })),
      [{ ...ada, nick_name: "a" }],
      refused,
    ],
    [
      "rename of a caught field",
      transformed(object({ max_tries: caught(number, 0) }), (o) => ({ maxTries: o.max_tries })),
      [{ max_tries: 3 }],
      refused,
    ],
    [
      "declared field kept from readers",
      transformed(object({ name: string, note: optional(string) }), ({ note, ...o }) => o),
      [{ ...ada, note: "audit" }],
      refused,
    ],
    [
      "password to passwordHash",
      transformed(object({ name: string, password: string }), ({ password, ...o }) => ({
        ...o,
        passwordHash: hash(password),
      })),
      [{ ...ada, ...secret }],
      refused,
    ],
    [
      "optional password, salted",
      transformed(object({ name: string, password: optional(string) }), ({ password, ...o }) => ({
        ...o,
        passwordHash: password ? salted(password) : "",
      })),
      [{ ...ada, ...secret }],
      refused,
    ],
    [
      "password removed by transform",
      transformed(object({ name: string, password: string }), ({ password, ...o }) => o),
      [{ ...ada, ...secret }],
      refused,
    ],
    ["hash under the same name", object({ password: transformed(string, hash) }), [secret], refused],
    [
      "salted hash, same name, with a limit",
      object({
        password: transformed(
          refined(string, (s) => s.length < 33),
          salted,
        ),
      }),
      [secret],
      refused,
    ],
    ["decrypt under the same name", object({ key: transformed(string, unseal) }), [{ key: sealed }], refused],
    [
      "preprocess to camel case",
      preprocessed(
        (u) =>
          Object.fromEntries(
            Object.entries(u).map(([k, x]) => [k.replace(/_(\w)/g, (_, c) => c.toUpperCase()), x]),
          ),
        object({ userName: string }),
      ),
      [{ user_name: "a" }],
      refused,
    ],
    ["cents to units", Cents, [{ price: 2500, stock: 9 }], refused],
    ["cents, output copied", Cents, [{ price: 25, stock: 9 }], refused],
    [
      "array to Map by id",
      transformed(array(User), (l) => new Map(l.map((u) => [u.name, u]))),
      [[ada]],
      refused,
    ],
    [
      "sorted objects with optional",
      transformed(array(object({ n: number, x: optional(string) })), byN),
      [[{ n: 2, x: "x" }, { n: 1 }]],
      refused,
    ],
    [
      "sorted union with extra",
      transformed(array(Payment), byN),
      [
        [
          { t: "b", n: 2, pin: "77" },
          { t: "a", n: 1, pin: "SECRET" },
        ],
      ],
      refused,
    ],
    [
      "sorted, generated ids",
      transformed(array(object({ n: number, id: defaulted(string, uuid) })), byN),
      [[{ n: 2, id: "x" }, { n: 1 }]],
      refused,
    ],
    [
      "filtered objects",
      transformed(array(object({ on: boolean, n: number })), (l) => l.filter((x) => x.on)),
      [
        [
          { on: false, n: 77, ...secret },
          { on: true, n: 1 },
        ],
      ],
      refused,
    ],
    ["version 1 is put", Migrated, [{ v: 1, name: "ada", n: 1 }], refused],
    [
      "password set to undefined",
      transformed(object({ name: string, password: string }), (o) => ({
        ...o,
        password: undefined,
        passwordHash: hash(o.password),
      })),
      [{ ...ada, ...secret }],
      refused,
    ],
    [
      "salted hash unless hashed",
      object({ password: transformed(string, (s) => (s.length === 64 ? s : salted(s))) }),
      [secret],
      refused,
    ],
    [
      "renamed object with a null fallback",
      transformed(object({ my_home: caught(object({ city: string }), null) }), (o) => ({
        myHome: o.my_home,
      })),
      [{ my_home: { city: "Ulm" } }],
      refused,
    ],
    [
      "preprocess trims every value",
      preprocessed((u) => Object.fromEntries(Object.entries(u).map(([k, x]) => [k, x.trim()])), User),
      [{ ...ada, ...secret }],
      refused,
    ],

    // `modify` keeps what its function passes on.
    [
      "modify: newer fields",
      User,
      [stored('{"name":"a","newer":{"x":1}}'), rename],
      { name: "bob", newer: { x: 1 } },
    ],
    [
      "modify: form spread",
      User,
      [stored('{"name":"a","newer":1}'), (s) => ({ ...s, ...ada, ...secret })],
      { name: "ada", newer: 1 },
    ],
    [
      "modify: form over a hidden field",
      User,
      [stored('{"name":"a","password":"old-hash"}'), (s) => ({ ...s, ...ada, ...secret })],
      refused,
    ],
    [
      "modify: counts an unknown field",
      User,
      [stored('{"name":"a","logins":1}'), (s) => ({ ...s, logins: s.logins + 1 })],
      refused,
    ],
    [
      "modify: reorders and adds",
      Cart,
      [
        stored('{"items":[{"sku":"x","gift":true},{"sku":"y","note":"n"}]}'),
        (s) => ({ items: [{ sku: "z" }, ...s.items.toReversed()] }),
      ],
      { items: [{ sku: "z" }, { sku: "y", note: "n" }, { sku: "x", gift: true }] },
    ],
    [
      "modify: item from another key",
      Cart,
      [
        stored('{"items":[]}', '{"items":[{"sku":"x","gift":true}]}'),
        () => ({ items: [{ sku: "x", gift: true }] }),
      ],
      { items: [{ sku: "x", gift: true }] },
    ],
    [
      "modify: removed field stays",
      User,
      [stored('{"name":"a","fax":"1"}'), rename],
      { name: "bob", fax: "1" },
    ],
    [
      "modify: removed field is deleted",
      User,
      [stored('{"name":"a","fax":"1"}'), ({ fax, ...s }) => s],
      { name: "a" },
    ],
    [
      "modify: new object",
      object({ holder: string }),
      [stored('{"holder":"ada","token":"SECRET"}'), () => ({ holder: "bob" })],
      { holder: "bob" },
    ],
    [
      "modify: nanoseconds stay",
      object({ at: date, n: number }),
      [stored('{"at":"2026-01-01T00:00:00.123456789Z","n":1}'), increment],
      { at: "2026-01-01T00:00:00.123456789Z", n: 2 },
    ],
    [
      "modify: caught value stays",
      object({ level: caught(oneOf("low"), "low"), n: number }),
      [stored('{"level":"root","n":1}'), increment],
      { level: "root", n: 2 },
    ],
    [
      "modify: caught array of texts",
      object({ l: caught(array(oneOf("tea", "milk")), []) }),
      [stored('{"l":["tea","coffee"]}'), (s) => ({ l: [...s.l, "milk"] })],
      { l: ["tea", "coffee", "milk"] },
    ],
    [
      "modify: caught array of objects",
      object({ l: caught(array(object({ k: oneOf("a"), q: number })), []) }),
      [stored('{"l":[{"k":"new","q":1}]}'), (s) => ({ l: [...s.l, { k: "a", q: 77 }] })],
      refused,
    ],
    [
      "modify: cents untouched",
      Cents,
      [stored('{"price":2500,"stock":9}'), (s) => ({ ...s, stock: 8 })],
      { price: 2500, stock: 8 },
    ],
    [
      "modify: renamed field untouched",
      transformed(object({ first_name: string, n: number }), (o) => ({ firstName: o.first_name, n: o.n })),
      [stored('{"first_name":"a","n":1}'), increment],
      { first_name: "a", n: 2 },
    ],
    [
      "modify: version 1",
      Migrated,
      [stored('{"v":1,"name":"ada","n":1}'), increment],
      { v: 1, name: "ada", n: 2 },
    ],
    ["modify: version 1, old field", Migrated, [stored('{"v":1,"name":"ada","n":1}'), rename], refused],
    [
      "modify: format without a version",
      preprocessed(
        (o) => (o.v ? o : { ...o, v: 2, price: o.price * 100 }),
        object({ v: literal(2), price: number, n: number }),
      ),
      [stored('{"price":5,"n":1}'), increment],
      { price: 5, n: 2 },
    ],
    [
      "modify: old value lacks its id",
      object({ id: defaulted(string, uuid), name: string }),
      [stored('{"name":"a","newer":1}'), rename],
      { name: "bob", newer: 1, id: "UUID" },
    ],
    [
      "modify: appends an item with an id",
      array(object({ id: defaulted(string, uuid), n: number })),
      [stored('[{"id":"x","n":1,"newer":1}]'), (s) => [{ n: 2 }, ...s]],
      [
        { n: 2, id: "UUID" },
        { id: "x", n: 1, newer: 1 },
      ],
    ],
    [
      "modify: appends to sorted",
      transformed(array(object({ n: number })), byN),
      [stored('[{"n":2,"newer":1},{"n":3}]'), (s) => [...s, { n: 1 }]],
      [{ n: 2, newer: 1 }, { n: 3 }, { n: 1 }],
    ],
    [
      "modify: filtered items stay",
      object({ n: number, l: transformed(array(object({ on: boolean })), (l) => l.filter((x) => x.on)) }),
      [stored('{"n":1,"l":[{"on":false},{"on":true}]}'), increment],
      { n: 2, l: [{ on: false }, { on: true }] },
    ],
    [
      "modify: catch to undefined",
      object({ name: string, until: caught(number, undefined) }),
      [stored('{"name":"a","until":"never"}'), rename],
      { name: "bob", until: "never" },
    ],
    [
      "modify: embeds a user in a team",
      object({ members: array(User) }),
      [
        stored('{"members":[]}', '{"name":"ada","token":"SECRET"}', object({ name: string, token: string })),
        () => ({ members: [{ name: "ada", token: "SECRET" }] }),
      ],
      { members: [{ name: "ada" }] },
    ],
    [
      "modify: changes a variant",
      Payment,
      [stored('{"t":"b","n":1,"pin":"77"}'), (s) => ({ ...s, t: "a" })],
      { t: "a", n: 1, pin: "77" },
    ],
    [
      "modify: a bad value trips a catch",
      object({ p: caught(object({ theme: oneOf("dark"), font: optional(string) }), { theme: "dark" }) }),
      [stored('{"p":{"theme":"dark","font":"big"}}'), (s) => ({ p: { ...s.p, theme: "sepia" } })],
      { p: { theme: "sepia", font: "big" } },
    ],
    [
      "modify: item moves within a record",
      record(object({ sku: string })),
      [stored('{"a":{"sku":"x","gift":true}}'), ({ a }) => ({ b: a })],
      { b: { sku: "x", gift: true } },
    ],

    // The manual warns of these. Each looks like a correct program, which a refusal would break too.
    [
      "plain union, narrow first",
      union(User, object({ name: string, age: number })),
      [{ ...ada, age: 36 }],
      { arktype: { name: "ada", age: 36 } }[library] ?? { name: "ada" },
    ],
    ["id drawn by every read", transformed(User, (o) => ({ ...o, id: uuid() })), [ada], { name: "ada" }],
    ["clock overwrites a field", object({ at: transformed(number, Date.now) }), [{ at: 1 }], { at: 1 }],
    [
      "derived fallback, then modify",
      transformed(object({ name: string, nick: optional(string) }), (o) => ({
        ...o,
        nick: o.nick ?? o.name,
      })),
      [ada, rename],
      { name: "bob", nick: "ada" },
    ],
    [
      "untyped field kept from readers",
      transformed(object({ name: string, raw: optional(unknown) }), ({ raw, ...o }) => o),
      [{ ...ada, raw: "audit" }],
      { name: "ada" },
    ],
    [
      "hash into bytes, same name",
      object({ password: transformed(string, (s) => createHash("sha256").update(s).digest()) }),
      [secret],
      { password: "SECRET" },
    ],
    [
      "undeclared version",
      preprocessed((o) => (o.version === 1 ? { name: o.title } : o), User),
      [{ version: 2, ...ada }],
      { name: "ada" },
    ],
    [
      "modify: caught object",
      object({ p: caught(object({ theme: oneOf("dark"), font: optional(string) }), { theme: "dark" }) }),
      [stored('{"p":{"theme":"sepia"}}'), (s) => ({ p: { ...s.p, font: "big" } })],
      { p: { theme: "sepia" } },
    ],
    [
      "plain hash unless hashed",
      object({ password: transformed(string, (s) => (s.length === 64 ? s : hash(s))) }),
      [secret],
      { password: "SECRET" },
    ],
    [
      "mask meant for writing",
      object({ password: transformed(string, () => "***") }),
      [secret],
      { password: "SECRET" },
    ],
    [
      "default from the environment",
      object({ name: string, key: defaulted(string, () => "SECRET") }),
      [ada],
      { name: "ada", key: "SECRET" },
    ],
    [
      "clock overwrites an optional field",
      transformed(object({ name: string, at: optional(string) }), (o) => ({
        ...o,
        at: new Date(Date.now()).toISOString(),
      })),
      [ada],
      { name: "ada", at: "NOW" },
    ],
    [
      "declared total is recomputed",
      transformed(object({ n: number, total: optional(number) }), (o) => ({ ...o, total: o.n * 7 })),
      [{ n: 1 }, increment],
      { n: 2, total: 7 },
    ],
    [
      "renamed generated default",
      transformed(object({ name: string, job_id: defaulted(string, uuid) }), ({ job_id, ...o }) => ({
        ...o,
        jobId: job_id,
      })),
      [ada],
      { name: "ada" },
    ],
  ];
}

/** Runs all programs. Returns what each has stored, and what it should have stored, by its name. */
export async function runPrograms(client, library, forms) {
  const [found, wanted] = [{}, {}];
  for (const [name, schema, steps, expected] of programsOf(library, forms)) {
    wanted[name] = expected;
    try {
      await runSteps(client, schema, steps);
      found[name] = withPlaceholders(await client.get("typed/a"), expected);
    } catch (error) {
      found[name] = /^Cannot (put|modify) "typed\/a": /.test(error.message)
        ? (error.code ?? error.name)
        : error;
    }
  }
  return { found, wanted };
}

async function runSteps(client, schema, steps) {
  const values = client.collection("typed/", schema);
  let others;
  for (const step of steps) {
    if (step?.storedText !== undefined) {
      await client.put("typed/a", step.storedText);
      if (step.other === undefined) continue;
      await client.put("typed/other", step.other);
      others = client.collection("typed/", step.otherSchema ?? schema);
    } else if (typeof step !== "function") await values.put("a", step);
    else if (others === undefined) await values.modify("a", step);
    else
      await client.transact(async (tx) => {
        await tx.collection(others).modify("other", () => undefined);
        await tx.collection(values).modify("a", step);
      });
  }
}

function withPlaceholders(text, expected) {
  return JSON.parse(text, (name, value) => {
    if (expected?.[name] === "COIN") return "COIN";
    if (typeof value === "string" && /^[\da-f]{8}-[\da-f-]{27}$/.test(value)) return "UUID";
    const isRecent = typeof value !== "object" && Math.abs(new Date(value) - Date.now()) < 3_600_000;
    return isRecent ? "NOW" : value;
  });
}
