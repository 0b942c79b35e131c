/** Looks up an object in the definition of a schema of Zod 4 or Valibot. No standard describes these definitions. */

import type { StandardSchema } from "./schema.ts";

/** The parts of a definition that lead to an object. The second name of each pair is Valibot's. */
interface Definition {
  readonly type?: string;
  readonly kind?: string;
  readonly shape?: Readonly<Record<string, object>>;
  readonly entries?: Readonly<Record<string, object>>;
  readonly element?: object;
  readonly item?: object;
  readonly valueType?: object;
  readonly value?: object;
  readonly innerType?: object;
  readonly wrapped?: object;
  readonly in?: object;
  readonly out?: object;
  readonly pipe?: unknown;
  readonly catchall?: object;
}

/**
 * Whether the object at the path `names` certainly strips the field `name`. A name counts as declared in any spelling,
 * as `user_id` for `userId`, because a preprocess may rename it.
 */
export function isUndeclared(schema: StandardSchema, names: readonly string[], name: string): boolean {
  let definition = checkingPartOf(schema);
  for (const step of names) {
    const part = definition && partAt(definition, step);
    definition = part && checkingPartOf(part);
  }
  return (
    definition?.type === "object" &&
    definition.catchall === undefined &&
    partAt(definition, name) === undefined
  );
}

function partAt(definition: Definition, name: string): object | undefined {
  const { type, shape, entries, element, item, valueType, value } = definition;
  if (type === "array") return element ?? item;
  if (type === "record") return valueType ?? value;
  const fields = (type === "object" && (shape ?? entries)) || {};
  const own = Object.hasOwn(fields, name)
    ? name
    : Object.keys(fields).find((each) => spellingOf(each) === spellingOf(name));
  return own === undefined ? undefined : fields[own];
}

/** Returns the first step that checks the value, without its wrappers. Undefined if all steps accept any value. */
function checkingPartOf(schema: object): Definition | undefined {
  const definition = (schema as { _zod?: { def: Definition } })._zod?.def ?? (schema as Definition);
  const { type = "", pipe, innerType, wrapped } = definition;
  const steps = type === "pipe" ? [definition.in!, definition.out!] : stepsOf(pipe);
  if (steps !== undefined) return steps.values().map(checkingPartOf).find(Boolean);
  const inner = innerType ?? wrapped;
  if (inner !== undefined) return checkingPartOf(inner);
  return ["transform", "unknown", "any"].includes(type) ? undefined : definition;
}

/** In other libraries, `pipe` is a method. */
function stepsOf(pipe: unknown): Definition[] | undefined {
  return Array.isArray(pipe) ? pipe.filter(({ kind }: Definition) => kind === "schema") : undefined;
}

function spellingOf(name: string): string {
  return name.replace(/[-_ ]/g, "").toLowerCase();
}
