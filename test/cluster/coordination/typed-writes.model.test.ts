// Goal: changing one field of a random JSON value, through a random schema and in any way, changes nothing else or is refused.
import { expect, test } from "bun:test";
import { z } from "zod";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { onStage } from "./stage.ts";

/** Each part is a schema, a function that draws its JSON text, and whether a put accepts it. */
function drawPart(prng, depth) {
  const digits = (count) => Array.from({ length: count }, (_, at) => prng.int(at === 0 ? 1 : 0, 9)).join("");
  const number = () =>
    prng.pick([
      digits(3),
      `-${digits(prng.int(15, 25))}`,
      `${digits(2)}.${digits(prng.int(14, 20))}1`,
      `${digits(17)}e-30`,
    ]);
  const text = () => JSON.stringify(prng.pick(["", 'a"\\', `\\"${digits(20)}`, "é\u{1f600}\n", digits(19)]));
  const anything = () =>
    prng.pick([number(), text(), "null", "true", `[${number()},{"__proto__":${number()}}]`]);
  const leaves = [
    [z.number(), number, true],
    [z.string(), text, true],
    [z.unknown(), anything, true],
    [z.coerce.date(), () => JSON.stringify(new Date(prng.u32() * 100)), true],
    [z.number().transform((cents) => cents / 100), () => digits(4), false],
    [z.string().transform((name) => `Dr ${name}`), text, false],
    [z.string().transform((list) => list.split(",")), text, false],
    [z.boolean().transform((flag) => !flag), () => "true", false],
    [z.enum(["user", "guest"]).catch("guest"), () => '"admin"', false],
    [z.coerce.string(), () => digits(19), false],
    [z.coerce.number(), () => `"${digits(19)}"`, false],
    [z.coerce.date(), () => '"2020-01-01T00:00:00.123456+02:00"', false],
    ...[
      ["unused", z.number(), number],
      ["untyped", z.unknown(), anything],
    ].map(([name, schema, draw]) => [
      z
        .object({ on: z.boolean(), [name]: schema.optional() })
        .transform((all) => ({ on: all.on, used: all.on ? all[name] : 0 })),
      () => `{"on":false,"${name}":${draw()}}`,
      false,
    ]),
  ];
  if (depth === 0 || prng.chance(3, 5)) return leaves[prng.int(0, prng.chance(1, 4) ? leaves.length - 1 : 3)];
  if (prng.chance(2, 3)) return drawObject(prng, depth - 1, anything);
  const [schema, draw, isSafe] = drawPart(prng, depth - 1);
  return prng.chance(1, 2)
    ? [z.array(schema), () => `[${draw()},${draw()}]`, isSafe]
    : [z.record(z.string(), schema), () => `{"one":${draw()},"two":${draw()}}`, isSafe];
}

function drawObject(prng, depth, drawNewer, more = {}) {
  const parts = Object.entries({
    ...Object.fromEntries(["a", "b", "c"].map((name) => [name, drawPart(prng, depth)])),
    ...more,
  });
  const shape = Object.fromEntries(parts.map(([name, [schema]]) => [name, schema]));
  if (prng.chance(1, 3)) shape.added = z.string().default(prng.pick(["default", () => crypto.randomUUID()]));
  const [hasNewer, isLoose, isRenamed] = [
    prng.chance(1, 4),
    prng.chance(1, 3),
    !more.visits && prng.chance(1, 6),
  ];
  const object = isLoose ? z.looseObject(shape) : z.object(shape);
  const fields = () => [
    ...parts.map(([name, [, draw]]) => `"${name}":${draw()}`),
    ...(hasNewer ? [`"newer":${drawNewer()}`] : []),
  ];
  return [
    isRenamed ? object.transform(({ a, ...rest }) => ({ ...rest, renamed: a })) : object,
    () => `{${fields().join()}}`,
    !isRenamed && parts.every(([, part]) => part[2]),
    isLoose,
  ];
}

/** The runtime's own source text of each number, so that the check shares no code with the client. */
const exactly = (text) =>
  JSON.parse(text, (name, value, { source }) =>
    name === "added" ? undefined : typeof value === "number" ? { digits: source } : value,
  );

const passingStored = {
  modify: (_, keys, next) => keys.modify("a", next),
  update: (_, keys, next) => keys.update("a", next),
  "tx.modify": (client, keys, next) => client.transact((tx) => tx.collection(keys).modify("a", next)),
};
const passingOutput = {
  "tx.get and put": (client, keys, next, options) =>
    client.transact(async (tx) =>
      tx.collection(keys).put("a", next(await tx.collection(keys).get("a")), options),
    ),
  "tx.scan and put": (client, keys, next, options) =>
    client.transact(async (tx) => {
      for await (const { key, value } of tx.collection(keys).scan())
        tx.collection(keys).put(key, next(value), options);
    }),
  putIfRevision: async (_, keys, next, options) => {
    const { value, revision } = await keys.getEntry("a");
    await keys.putIfRevision("a", next(value), revision, options);
  },
};
const withoutSchema = {
  "tx.getJson and put": (client, keys, next, options) =>
    client.transact(async (tx) => tx.collection(keys).put("a", next(await tx.getJson("k/a")), options)),
  putJson: (client, _, next, options) =>
    client.transact(async (tx) => tx.putJson("k/a", next(await tx.getJson("k/a")), options)),
};

test("a change of one field changes nothing else, unless it is a put after a read through a schema", async () => {
  const outcomes = { written: 0, refused: 0 };
  await eachSeedLater(repetitions(300, 5000), (prng) =>
    onStage(async ({ client }) => {
      const [schema, draw, , isLoose] = drawObject(prng, 2, () => "12345678901234567890", {
        visits: [z.number(), () => "1", true],
      });
      const [stored, hasTtl] = [draw(), prng.chance(1, 2)];
      for (const hasSchema of [true, false])
        for (const [name, write] of Object.entries({
          ...passingStored,
          ...passingOutput,
          ...(!hasSchema && withoutSchema),
        })) {
          await client.put("k/a", stored, hasTtl ? { ttlMs: 3_600_000 } : {});
          const before = await client.getRecord("k/a");
          const body = hasSchema && !isLoose ? { visits: 2, password: "secret" } : { visits: 2 };
          const keys = client.collection("k/", hasSchema ? schema : undefined);
          const error = await write(
            client,
            keys,
            (value) => ({ ...value, ...body }),
            hasTtl ? { ttlMs: "keep" } : {},
          ).then(
            () => undefined,
            (error) => error,
          );
          const after = await client.getRecord("k/a");
          const what = `${name} of ${stored}: ${error}`;
          outcomes[error ? "refused" : "written"]++;
          expect(error?.name, what).toBe(hasSchema && name in passingOutput ? "TypeError" : undefined);
          if (error) {
            expect(after.modified, what).toBe(before.modified);
          } else {
            expect(exactly(after.valueText), what).toEqual({ ...exactly(stored), visits: { digits: "2" } });
            expect(after.expires, what).toBe(before.expires);
          }
        }
    })(),
  );
  if (process.env["SEED"] === undefined)
    expect(Math.min(outcomes.written, outcomes.refused)).toBeGreaterThan(200);
});

test("a put of a new key stores each field that the schema declares, or is refused for a conversion", () =>
  eachSeedLater(repetitions(300, 5000), (prng) =>
    onStage(async ({ client }) => {
      const [schema, draw, isSafe] = drawObject(prng, 2, () => "1");
      const text = draw();
      // A field that accepts anything, and that the output lacks, behaves as an unknown one.
      const declared = (json) =>
        JSON.parse(json, (name, value) => (["newer", "added", "untyped"].includes(name) ? undefined : value));
      const error = await client
        .collection("k/", schema)
        .put("a", JSON.parse(text))
        .then(
          () => undefined,
          (error) => error,
        );
      if (error) expect([error.name, isSafe, await client.count()], text).toEqual(["TypeError", false, 0]);
      else expect(declared(await client.get("k/a")), text).toEqual(declared(text));
    })(),
  ));
