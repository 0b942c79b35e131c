/** Reads the names of the fields from the definition of a schema of Zod or Valibot. No standard describes that. */

import type { StandardSchema } from "./schema.ts";

/** A recursive schema may make new parts without end. */
const partsMax = 2_000;

type NameTest = (name: string) => boolean;

const tests = new WeakMap<StandardSchema, NameTest | undefined>();

/**
 * Returns a test of whether any object in the schema declares a name, also in another case, as `user_id` for `userId`.
 * Returns undefined if the schema is too large to tell.
 */
export function declaredNamesOf(schema: StandardSchema): NameTest | undefined {
  if (!tests.has(schema)) {
    const names = namesIn(schema);
    tests.set(schema, names && ((name) => names.has(plainNameOf(name))));
  }
  return tests.get(schema);
}

function namesIn(schema: StandardSchema): Set<string> | undefined {
  const names = new Set<string>();
  const parts = new Set<unknown>([schema]);
  for (const part of parts) {
    if (parts.size > partsMax) return undefined;
    if (typeof part !== "object" || part === null) continue;
    const own = part as { _zod?: { def: object }; _def?: object };
    const definition = (own._zod?.def ?? own._def ?? own) as Record<string, unknown>;
    const { shape, entries, getter } = Array.isArray(definition) ? ({} as typeof definition) : definition;
    const fields: unknown = typeof shape === "function" ? shape() : (shape ?? entries);
    for (const [name, field] of typeof fields === "object" ? Object.entries(fields ?? {}) : []) {
      names.add(plainNameOf(name));
      parts.add(field);
    }
    if (typeof getter === "function") parts.add(getter());
    for (const [key, inner] of Object.entries(definition))
      if (typeof inner === "object" && inner !== fields && !key.startsWith("~")) parts.add(inner);
  }
  return names;
}

function plainNameOf(name: string): string {
  return name.replace(/[-_ ]/g, "").toLowerCase();
}
