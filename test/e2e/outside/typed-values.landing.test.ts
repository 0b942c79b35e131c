// Goal: with each schema library, a put after a read changes only what the program has changed in a value that another
// language has written. It is refused only where the manual says so, and stores what the previous release stores.
import { afterAll, expect, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { onStage } from "../../cluster/coordination/stage.ts";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { root } from "../page-shell.ts";
import { commitOf, previousRelease } from "./release-programs.ts";

const packages = ["zod@4.7.4", "valibot@1.6.0", "arktype@3.0.7"];
const installed = await installOnce(`npm-schemas-${Bun.hash(packages.join()).toString(36)}`, (directory) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, ...packages),
);
const [{ z }, { z: z3 }, v, { type }] = await Promise.all(
  ["zod", "zod/v3", "valibot", "arktype"].map((name) => import(Bun.resolveSync(name, installed))),
);
const sources = temporaryDirectory();
await Bun.$`git -C ${root} archive ${commitOf(previousRelease)} src package.json | tar -C ${sources} -x`;
symlinkSync(join(root, "node_modules"), join(sources, "node_modules"));
const previous = await import(join(sources, "src/client/kv-client.ts"));
afterAll(cleanUp);

const libraries = {
  zod: {
    string: z.string(),
    number: z.number(),
    nullable: z.string().nullable(),
    map: (schema, change) => schema.transform(change),
    object: z.object,
    array: z.array,
    defaulted: z.string().default("default"),
  },
  valibot: {
    string: v.string(),
    number: v.number(),
    nullable: v.nullable(v.string()),
    map: (schema, change) => v.pipe(schema, v.transform(change)),
    object: v.object,
    array: v.array,
    defaulted: v.optional(v.string(), "default"),
  },
  arktype: {
    string: type("string"),
    number: type("number"),
    nullable: type("string | null"),
    map: (schema, change) => schema.pipe(change),
    object: (shape) => type({ ...shape, "+": "delete" }),
    array: (schema) => schema.array(),
    defaulted: "string = 'default'",
  },
};

const longNumbers = ["1234567890123456789", "-98765432109876543210", "0.10000000000000002001"];

/**
 * A part has a schema and its stored text. `isLossy`: its output differs from what is stored. `isScaled`: the schema would
 * transform its output again. Each of `changes` has a path, a new value, and whether it is inside a lossy array.
 */
function drawPart(prng, library, depth) {
  const { string, number, nullable, map } = library;
  if (depth > 0 && prng.chance(1, 3)) return drawObject(prng, library, depth - 1);
  if (depth > 0 && prng.chance(1, 4)) {
    const item = drawPart(prng, library, depth - 1);
    const changes = item.changes.map(({ path, value }) => ({
      path: [1, ...path],
      value,
      isRefused: item.isLossy,
    }));
    return { ...item, schema: library.array(item.schema), text: `[${item.text}, ${item.text}]`, changes };
  }
  const date = map(string, (text) => new Date(text));
  const later = "2030-01-01T00:00:00.000Z";
  const [schema, text, value, kind] = prng.chance(1, 30)
    ? [map(number, (cents) => cents / 100), "2500", 700, "scaled"]
    : prng.pick([
        [string, '"Zo\\u00eb"', "new"],
        [number, prng.pick(["7", "1.5", ...longNumbers]), 3],
        [map(string, (text) => text.trim().toLowerCase()), '" Ada"', "bob"],
        [date, '"2027-01-08T12:00:00.000Z"', later],
        [
          date,
          prng.pick(['"2027-01-08T12:00:00Z"', '"2027-01-08T12:00:00.123456789+02:00"']),
          later,
          "lossy",
        ],
        [map(nullable, (text) => text ?? ""), "null", "new", "lossy"],
        [map(string, (text) => new URL(text).href), '"https://a.org"', "https://b.org/", "lossy"],
      ]);
  return {
    schema,
    text,
    changes: [{ path: [], value }],
    isLossy: kind !== undefined,
    isScaled: kind === "scaled",
  };
}

function drawObject(prng, library, depth) {
  const parts = ["b", "a", "c"].slice(prng.int(0, 2)).map((name) => [name, drawPart(prng, library, depth)]);
  const shape = Object.fromEntries(parts.map(([name, { schema }]) => [name, schema]));
  if (prng.chance(1, 4)) shape.added = library.defaulted;
  const fields = parts.map(([name, { text }]) => `"${name}": ${text}`);
  const hasUnknown = prng.chance(1, 4);
  if (hasUnknown) fields.unshift(`"newer": ${prng.pick(["null", '{"x": []}', ...longNumbers])}`);
  return {
    schema: library.object(shape),
    text: `{${fields.join(", ")}}`,
    changes: parts.flatMap(([name, { changes }]) =>
      changes.map((each) => ({ ...each, path: [name, ...each.path] })),
    ),
    isLossy: hasUnknown || parts.some(([, { isLossy }]) => isLossy),
    isScaled: parts.some(([, { isScaled }]) => isScaled),
  };
}

function withValue(whole, [name, ...rest], value) {
  if (name === undefined) return value;
  const part = withValue(whole[name], rest, value);
  return Array.isArray(whole) ? whole.with(name, part) : { ...whole, [name]: part };
}

/** Keeps the digits of each number. Ignores the default, and the trimming and letter case of the one name. */
const exactly = (text) =>
  JSON.parse(text, (name, value, { source }) => {
    if (name === "added") return undefined;
    return typeof value === "number" ? `digits ${source}` : value === " Ada" ? "ada" : value;
  });

const writes = {
  transact: (client, keys, next) =>
    client.transact(async (tx) => tx.collection(keys).put("a", next(await tx.collection(keys).get("a")))),
  putIfRevision: async (_, keys, next) => {
    const { value, revision } = await keys.getEntry("a");
    await keys.putIfRevision("a", next(value), revision);
  },
};

test.each(Object.keys(libraries))("with %s, one change of a stored value changes nothing else", (name) =>
  onStage(async ({ client, world }) => {
    const old = previous.makeKVClient(world.addresses, { env: { clock: world.clock, net: world.net } });
    const counts = { refused: 0, merged: 0, asBefore: 0 };
    await eachSeedLater(repetitions(300, 3000, 150), async (prng) => {
      const { schema, text, changes, isScaled } = drawObject(prng, libraries[name], 2);
      const { path, value, isRefused = false } = prng.pick(changes);
      const write = prng.pick(Object.values(writes));
      const resultOf = async (own) => {
        await own.put("k/a", text);
        const call = write(own, own.collection("k/", schema), (read) => withValue(read, path, value));
        const error = await call.catch((error) => error);
        return { error, stored: await own.get("k/a") };
      };
      const [before, { error, stored }] = [await resultOf(old), await resultOf(client)];
      const what = `${path} of ${text}: ${error}`;
      if (before.error === undefined) expect([error, stored], what).toEqual([undefined, before.stored]);
      if (error === undefined)
        expect(exactly(stored), what).toEqual(withValue(exactly(text), path, exactly(JSON.stringify(value))));
      else expect([error.name, isScaled || isRefused, stored], what).toEqual(["TypeError", true, text]);
      counts[error ? "refused" : before.error ? "merged" : "asBefore"]++;
    });
    if (process.env["SEED"] === undefined) expect(Math.min(...Object.values(counts))).toBeGreaterThan(10);
  })(),
);

test(
  "behind a transform of Valibot that renames a field, modify writes that field",
  onStage(async ({ client }) => {
    const schema = v.pipe(
      v.any(),
      v.transform(({ is_admin, ...user }) => ({ ...user, isAdmin: is_admin })),
      v.object({ id: v.number(), isAdmin: v.optional(v.boolean(), false) }),
    );
    await client.put("a/1", '{"id":1,"is_admin":true}');
    await client.collection("a/", schema).modify("1", (user) => ({ ...user, is_admin: false }));
    expect(await client.get("a/1")).toBe('{"id":1,"is_admin":false}');
  }),
);

const copy = (value) => ({ ...value });
const unwrap = (value) => ({ ...value.data });
const nickOnly = ({ nick }) => ({ nick });
function withoutPassword(value) {
  const own = { ...value };
  delete own.password;
  return own;
}
const omit = (value, names) =>
  Object.fromEntries(Object.entries(value).filter(([name]) => !names.includes(name)));
const nickOf = (value) => value.nick ?? value.payload;
function withHelper(value) {
  const { nick, payload, ...rest } = value;
  return { ...rest, nick: nickOf(value) };
}
function migrate(value) {
  const own = { ...value };
  return own.payload ? own : { nick: own.nick.toLowerCase() };
}
function withFallback(value) {
  const own = { ...value };
  own.nick ??= own.payload;
  return own;
}
const helpers = { withFallback, steps: [withFallback], aliases: ["payload"] };
class Sender {
  get amount() {
    return this.payload.amount;
  }
}
const lowered = (text) => text.toLowerCase();
const zodForms = (z) => ({
  object: (shape) => z.object({ nick: z.string(), ...shape }),
  any: z.unknown(),
  number: z.number(),
  record: (part) => z.record(z.string(), part),
  loose: z.object({ nick: z.string() }).passthrough(),
  behind: (change, schema) => z.preprocess(change, schema),
  between: (first, change, last) => first.transform(change).pipe(last),
  map: (schema, change) => schema.transform(change),
  or: (one, other) => z.union([one, other, z.null(), z.array(one)]),
  lazy: (schema) => z.lazy(() => schema),
  array: z.array,
  tuple: (schema) => z.tuple([schema]),
});
const forms = {
  zod: zodForms(z),
  zod3: zodForms(z3),
  valibot: {
    object: (shape) => v.object({ nick: v.string(), ...shape }),
    any: v.unknown(),
    number: v.number(),
    record: (part) => v.record(v.string(), part),
    loose: v.looseObject({ nick: v.string() }),
    behind: (change, schema) => v.pipe(v.unknown(), v.transform(change), schema),
    between: (first, change, last) => v.pipe(first, v.transform(change), last),
    map: (schema, change) => v.pipe(schema, v.transform(change)),
    or: (one, other) => v.union([one, other, v.null(), v.array(one)]),
    lazy: (schema) => v.lazy(() => schema),
    array: v.array,
    tuple: (schema) => v.tuple([schema]),
  },
  arktype: {
    object: (shape) => type({ nick: "string", ...shape, "+": "delete" }),
    any: type("unknown"),
    number: type("number"),
    record: (part) => type({ "[string]": part }),
    loose: type({ nick: "string" }),
    behind: (change, schema) => type("object").pipe(change, schema),
    between: (first, change, last) => first.pipe(change, last),
    map: (schema, change) => schema.pipe(change),
    // ArkType refuses a union whose members overlap and strip different fields.
    or: (one) => one.or("null"),
    lazy: (schema) => type(() => schema),
    array: (schema) => schema.array(),
    tuple: (schema) => type([schema]),
  },
};

test.each(Object.keys(forms))("a field that a preprocess only copies is not stored: %s", (library) =>
  onStage(async ({ client }) => {
    const { object, any, number, record, behind, between, or, lazy, array, tuple } = forms[library];
    const [user, other] = [object(), object({ team: number })];
    const copied = behind(copy, user);
    const cases = {
      plain: [copied],
      lazy: [behind(copy, lazy(user))],
      inLazy: [lazy(copied)],
      union: [behind(copy, or(user, other))],
      inUnion: [or(copied, other)],
      afterRecord: [between(record(any), copy, user)],
      deleted: [behind(withoutPassword, user)],
      discarded: [behind(({ password, ...rest }) => rest, user)],
      filtered: [
        behind((value) => Object.fromEntries(Object.entries(value).filter(([, part]) => part !== "")), user),
      ],
      omitted: [behind((value) => omit(value, ["password"]), user)],
      normalized: [behind((value) => ({ ...value, nick: `${value.nick}`.trim() }), user)],
      cloned: [behind((value) => structuredClone(value), user)],
      reparsed: [behind((value) => JSON.parse(JSON.stringify(value)), user)],
      omittedAmong: [behind((value) => omit(value, ["pin", "password", "token"]), user)],
      assigned: [behind((value) => Object.assign({}, value), user)],
      converted: [
        behind((value) => ({ ...value, age: Math.max(0, Number.parseInt(value.age ?? "0", 10)) }), user),
      ],
      trimmed: [
        behind(
          (value) =>
            Object.fromEntries(Object.entries(value).map(([name, part]) => [name, `${part}`.trim()])),
          user,
        ),
      ],
      ...(library !== "arktype" && {
        fieldToHelper: [behind((value) => ({ ...value, nick: lowered(value.nick) }), user)],
      }),
      besideBuilt: [behind((value) => ({ meta: {}, ...value }), object({ meta: record(any) }))],
      besideRecord: [behind(copy, object({ meta: record(any) })), (body) => ({ ...body, meta: {} })],
      moved: [behind(unwrap, user), (data) => ({ data })],
      inArray: [array(copied), (item) => [item, item]],
      inTuple: [tuple(copied), (item) => [item]],
      inRecord: [record(copied), (a) => ({ a })],
      inObject: [object({ boss: copied }), (boss) => ({ nick: "bo", boss })],
    };
    for (const [name, [schema, wrap = (value) => value]] of Object.entries(cases)) {
      await client.collection("a/", schema).put(name, wrap({ nick: "al", password: "p" }));
      expect(await client.getJson(`a/${name}`), name).toEqual(wrap({ nick: "al" }));
    }
  })(),
);

test.each(Object.keys(forms))("a copied field that the schema accepts and hides is stored: %s", (library) =>
  onStage(async ({ client }) => {
    const { object, any, number, record, loose, behind, between, map, or, lazy } = forms[library];
    const [user, body] = [object(), { nick: "al", payload: { amount: 5 } }];
    const [lenient, open] = [object({ payload: any }), object({ payload: record(any) })];
    const cases = {
      lenient: [behind(copy, lenient)],
      lazy: [behind(copy, lazy(lenient))],
      union: [behind(copy, or(lenient, user))],
      loose: [behind(copy, loose)],
      record: [behind(copy, record(any))],
      open: [behind(copy, open)],
      numbers: [behind(copy, object({ payload: record(number) }))],
      beforePipe: [between(open, nickOnly, user)],
      moved: [behind(unwrap, open), { data: body }],
      collected: [behind(({ nick, ...extra }) => ({ nick, extra }), object({ extra: record(any) }))],
      version: [behind(copy, user), { nick: "al", schema_version: 2 }],
      readByHelper: [behind(withHelper, user)],
      readInPattern: [
        behind(
          (value) => [copy(value)].map(({ nick, payload }, at) => ({ nick: nick ?? payload + at }))[0],
          user,
        ),
      ],
      consumed: [behind((value) => ({ nick: nickOf(copy(value)) }), user)],
      chained: [
        behind(
          copy,
          behind((value) => ({ nick: nickOf(value) }), user),
        ),
      ],
      computed: [behind((value) => ({ ...value, name: nickOf(copy(value)) }), user)],
      readInCopy: [behind(migrate, user)],
      readInCopyOfHelper: [behind((value) => withFallback(value), user)],
      // As TypeScript compiles the call of an imported function to CommonJS.
      imported: [
        behind(new Function("helpers", "return (v) => (0, helpers.withFallback)(v)")(helpers), user),
      ],
      bound: [behind(withFallback.bind(undefined), user)],
      indexed: [behind((value) => helpers.steps[0]({ ...value }), user)],
      mapped: [behind((value) => [value].map(withFallback)[0], user)],
      computedName: [
        behind((value) => {
          const own = { ...value };
          for (const alias of helpers.aliases) own.nick ??= own[alias];
          return own;
        }, user),
      ],
      builtName: [behind((value) => ({ ...value, nick: value[`${value.use}load`] ?? value.nick }), user)],
      builtInPattern: [
        behind((value) => {
          const { [value.use]: nick = value.nick, ...rest } = value;
          return { ...rest, nick };
        }, user),
      ],
      renamedIfUsed: [
        behind(
          (value) =>
            Object.fromEntries(
              Object.entries(value).map(([name, part]) => [name === value.use ? "nick" : name, part]),
            ),
          user,
        ),
      ],
      looped: [
        behind((value) => {
          const own = { ...value };
          for (const part of Object.values(own)) if (part.until < Date.now()) own.nick = "";
          return own;
        }, user),
      ],
      askedFor: [
        behind((value) => {
          const own = { ...value };
          own.nick ??= Object.hasOwn(own, "payload") ? "sender" : "";
          return own;
        }, user),
      ],
      instance: [behind((value) => Object.assign(new Sender(), value), user)],
      inUrl: [
        behind((value) => {
          const own = { ...value };
          return { ...own, nick: `${own.isLinked ? `https://${own.payload}` : own.nick}` };
        }, user),
      ],
      quoted: [
        behind(
          (value) => {
            const own = structuredClone(value);
            if (own.meta["ends-at"] < Date.now()) own.nick = "";
            return own;
          },
          object({ meta: user }),
        ),
        { nick: "bo", meta: { nick: "al", "ends-at": 1e15 } },
      ],
      quotedInPattern: [
        behind((value) => {
          const own = { ...value };
          const { "Ends At": end } = own;
          return { ...own, nick: end < Date.now() ? "" : own.nick };
        }, user),
        { nick: "al", "Ends At": 1e15 },
      ],
      sharedIfSame: [
        behind(
          (value) => {
            const own = structuredClone(value);
            if (own.isSame) own.deputy = own.boss;
            return own;
          },
          object({ boss: user, deputy: lenient }),
        ),
        { nick: "bo", boss: body, deputy: body },
      ],
      suffix: [
        behind(
          (value) =>
            Object.fromEntries(
              Object.entries(value).map(([name, part]) => [name.replace(/_(de)$/, ""), part]),
            ),
          user,
        ),
        { nick_de: "bo", nick: "al" },
      ],
      collectedIfDue: [
        behind(
          (value) => ({
            ...value,
            due: Object.fromEntries(Object.entries(value).filter(([, at]) => at < Date.now())),
          }),
          object({ due: record(any) }),
        ),
        { nick: "al", tax: 1e15 },
      ],
      notAscii: [
        behind((value) => {
          const own = { ...value };
          own.nick ??= own.straße;
          return own;
        }, user),
        { nick: "al", straße: "b" },
      ],
      nestedToHelper: [
        behind((value) => ({ ...value, boss: withFallback(value.boss) }), object({ boss: user })),
        { nick: "bo", boss: body },
      ],
      nestedHelper: [
        object({ boss: behind((value) => withFallback(value), user) }),
        { nick: "bo", boss: body },
      ],
      filtered: [
        behind((all) => ({ nick: `${Object.values(all).filter((each) => each.on).length}` }), user),
        { a: { on: false } },
      ],
      ...(library !== "arktype" && {
        looseBeforePipe: [between(loose, nickOnly, user)],
        recordBeforePipe: [between(record(any), nickOnly, user)],
      }),
      movedLenient: [behind(unwrap, lenient), { data: body }],
    };
    for (const [name, [schema, value = body]] of Object.entries(cases)) {
      await client.collection("a/", map(schema, nickOnly)).put(name, value);
      expect(await client.getJson(`a/${name}`), name).toEqual(value);
    }
  })(),
);

test(
  "a copied field that only another variant declares is not stored",
  onStage(async ({ client }) => {
    const local = z.object({ kind: z.literal("local"), password: z.unknown() });
    const login = z.discriminatedUnion("kind", [local, z.object({ kind: z.literal("sso") })]);
    const lower = (value) => ({ ...value, kind: value.kind.toLowerCase() });
    const logins = client.collection(
      "a/",
      z.preprocess(lower, login).transform(({ kind }) => kind),
    );
    for (const kind of ["sso", "local", "LOCAL"]) {
      await logins.put(kind, { kind, password: "p" });
      expect(await client.getJson(`a/${kind}`)).toEqual(kind === "sso" ? { kind } : { kind, password: "p" });
    }
  }),
);

test(
  "a preprocess gets no nested object, and a morph of a string no object",
  onStage(async ({ client }) => {
    const seen = [];
    const note = (value) => seen.push(value) && value;
    const address = z.object({ zip_code: z.string() }).transform((value) => value.zip_code);
    await client
      .collection("a/", z.preprocess(note, z.object({ address })))
      .put("1", { address: { zip_code: "1" } });
    expect(seen.splice(0).filter((value) => "zip_code" in value)).toEqual([]);
    const tagged = type({ tag: type("string").pipe(note), user_id: "string" }).pipe((value) => ({
      id: value.user_id,
    }));
    await client.collection("b/", tagged).put("1", { tag: "a", user_id: "1" });
    expect([...new Set(seen)]).toEqual(["a"]);
  }),
);

test(
  "a lazy schema that needs the value does not fail a put",
  onStage(async ({ client }) => {
    const lazy = v.lazy((...[value]) => v.object({ nick: v.literal(value.nick) }));
    await client.collection("a/", forms.valibot.behind(copy, lazy)).put("1", { nick: "al", age: 1 });
    expect((await client.getJson("a/1")).nick).toBe("al");
  }),
);

test(
  "a field that ArkType declares and hides is stored",
  onStage(async ({ client }) => {
    const body = { nick: "al", password: "p" };
    await client.collection("a/", type({ nick: "string", password: "string" }).pipe(nickOnly)).put("1", body);
    expect(await client.getJson("a/1")).toEqual(body);
  }),
);
