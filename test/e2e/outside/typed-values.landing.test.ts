// Goal: each program of the corpus stores what the manual says, also with Valibot and ArkType.
import { expect, test } from "bun:test";
import { onStage } from "../../cluster/coordination/stage.ts";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { runPrograms } from "../../support/typed-programs.ts";

const packages = ["valibot@1.6.0", "arktype@3.0.11"];
const installed = await installOnce(`npm-schemas-${Bun.hash(packages.join()).toString(36)}`, (directory) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, ...packages),
);
const [v, { type }] = await Promise.all(
  ["valibot", "arktype"].map((name) => import(Bun.resolveSync(name, installed))),
);

const valibot = {
  string: v.string(),
  number: v.number(),
  boolean: v.boolean(),
  unknown: v.unknown(),
  date: v.pipe(
    v.union([v.string(), v.number(), v.date()]),
    v.transform((time) => new Date(time)),
    v.date(),
  ),
  coercedNumber: v.pipe(v.unknown(), v.transform(Number), v.number()),
  lowerCase: v.pipe(v.string(), v.trim(), v.toLowerCase()),
  literal: v.literal,
  oneOf: (...values) => v.picklist(values),
  object: v.object,
  loose: v.looseObject,
  strict: v.strictObject,
  array: v.array,
  record: (item) => v.record(v.string(), item),
  union: (...schemas) => v.union(schemas),
  tagged: (tag, ...schemas) => v.variant(tag, schemas),
  optional: v.optional,
  nullable: v.nullable,
  defaulted: v.optional,
  caught: v.fallback,
  refined: (schema, check) => v.pipe(schema, v.check(check)),
  transformed: (schema, change) => v.pipe(schema, v.transform(change)),
  preprocessed: (change, schema) => v.pipe(v.any(), v.transform(change), schema),
  defaultedAndTransformed: (schema, draw, change) => v.pipe(v.optional(schema, draw), v.transform(change)),
  optionalAndTransformed: (schema, change) =>
    v.pipe(
      v.optional(schema, () => undefined),
      v.transform(change),
    ),
};

/** ArkType would pass its context as a second argument. */
const morphed = (schema, change) => schema.pipe((value) => change(value));

const arktype = {
  string: type("string"),
  number: type("number"),
  boolean: type("boolean"),
  unknown: type("unknown"),
  date: morphed(type("string | number | Date"), (time) => new Date(time)).narrow(
    (date) => !Number.isNaN(+date),
  ),
  coercedNumber: morphed(type("string | number"), Number),
  lowerCase: morphed(type("string"), (text) => text.trim().toLowerCase()),
  literal: (value) => type.unit(value),
  oneOf: (...values) => type.enumerated(...values),
  object: (shape) => type({ "+": "delete", ...shape }),
  loose: (shape) => type(shape),
  strict: (shape) => type({ "+": "reject", ...shape }),
  array: (item) => item.array(),
  record: (item) => type({ "[string]": item }),
  union: (...schemas) => type.or(...schemas),
  tagged: (_, ...schemas) => type.or(...schemas),
  optional: (schema) => schema.optional(),
  nullable: (schema) => schema.or("null"),
  defaulted: (schema, draw) => schema.default(draw),
  caught: (schema, fallback) =>
    morphed(type("unknown"), (value) => {
      const result = schema(value);
      return result instanceof type.errors ? structuredClone(fallback) : result;
    }),
  refined: (schema, check) => schema.narrow((value) => check(value)),
  transformed: morphed,
  preprocessed: (change, schema) => type("unknown").pipe((value) => change(value), schema),
  defaultedAndTransformed: (schema, draw, change) => morphed(schema, change).default(draw),
};

for (const [library, forms] of Object.entries({ valibot, arktype }))
  test(
    `with ${library}, each program stores what the manual says`,
    onStage(async ({ client }) => {
      const { found, wanted } = await runPrograms(client, library, forms);
      expect(found).toEqual(wanted);
    }),
  );
