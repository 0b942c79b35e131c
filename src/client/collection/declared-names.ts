import type { StandardSchema } from "./schema.ts";

/** The types of Zod and Valibot that take fields of any name, or whose fields cannot be listed. */
const openTypes = /^(record|lazy|loose_object|object_with_rest)$/;

const known = new WeakMap<StandardSchema, ReadonlySet<string> | undefined>();

/**
 * Returns the names of all fields that a schema of Zod 4 or Valibot declares, at any depth. Returns undefined for another
 * library, and if some object of the schema may have further fields.
 */
export function declaredNamesOf(schema: StandardSchema): ReadonlySet<string> | undefined {
  if (!known.has(schema)) known.set(schema, search(schema));
  return known.get(schema);
}

function search(schema: object): ReadonlySet<string> | undefined {
  const names = new Set<string>();
  const parts = new Set<unknown>([schema]);
  for (const part of parts) {
    if (Array.isArray(part)) for (const item of part) parts.add(item);
    if (typeof part !== "object" || part === null || !("~standard" in part)) continue;
    const definition: Record<string, unknown> =
      (part as { _zod?: { def: Record<string, unknown> } })._zod?.def ?? part;
    const { type, catchall, shape, entries } = definition;
    if (typeof type !== "string" || openTypes.test(type) || catchall !== undefined) return undefined;
    if (type === "object" || type === "strict_object")
      for (const [name, field] of Object.entries((shape ?? entries) as object)) {
        names.add(name);
        parts.add(field);
      }
    // Zod computes a default when it is read.
    for (const name of Object.keys(definition)) if (name !== "defaultValue") parts.add(definition[name]);
  }
  return names;
}
