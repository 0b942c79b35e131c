/** Looks up a field in the outline of a schema. */

import type { StandardSchema } from "./schema.ts";
import { type Outline, outlineOf, type Part } from "./schema-outline.ts";

/**
 * What a schema does with a field: it may declare it, passes it on unchecked, strips it, or has no object at its path. If
 * the members of a union disagree, the earlier verdict holds.
 */
const verdicts = ["declared", "passed", "stripped", "absent"] as const;
type Verdict = (typeof verdicts)[number];

/** Ends the search in a recursive schema. */
const visitsMax = 1000;

/**
 * Whether the object at the path `names` certainly strips the field `name`. A preprocess may rename a field, so a name
 * counts as declared in any spelling, as `user_id` for `userId`. It may also move an object, so if the schema lacks the
 * path, all its objects must strip the field.
 */
export function isUndeclared(schema: StandardSchema, names: readonly string[], name: string): boolean {
  let visitsLeft = visitsMax;

  /** Without a `path`, it looks at each depth. */
  function verdictOf(part: Part, path: readonly string[] | undefined): Verdict {
    if (visitsLeft-- <= 0) return "declared";
    const outline = part();
    switch (outline.kind) {
      case "any":
        return "passed";
      case "scalar":
        return "absent";
      case "opaque":
        return "declared";
      case "object":
        return objectVerdictOf(outline, path);
      case "array":
        return path?.length === 0
          ? "absent"
          : firstOf(outline.parts.map((item) => verdictOf(item, path?.slice(1))));
      case "union":
        return firstOf(outline.parts.map((member) => verdictOf(member, path)));
      case "pipe":
        return (
          outline.parts.map((step) => verdictOf(step, path)).find((each) => each !== "passed") ?? "passed"
        );
    }
  }

  function objectVerdictOf(
    { fields, rest }: Outline & { kind: "object" },
    path: readonly string[] | undefined,
  ): Verdict {
    const field = fieldOf(fields, path?.[0] ?? name);
    // A field that accepts any value declares all of its content.
    const within = (part: Part): Verdict => {
      const verdict = verdictOf(part, path?.slice(1));
      return verdict === "passed" ? "declared" : verdict;
    };
    const isOpen = field === undefined && rest?.().kind === "any";
    const holder = field ?? rest;
    if (path?.length) return isOpen ? "passed" : holder === undefined ? "absent" : within(holder);
    const own = isOpen ? "passed" : holder === undefined ? "stripped" : "declared";
    return path === undefined ? firstOf([own, ...fields.values().map(within)]) : own;
  }

  const whole: Part = () => outlineOf(schema);
  const verdict = verdictOf(whole, names);
  return (verdict === "absent" ? verdictOf(whole, undefined) : verdict) === "stripped";
}

function firstOf(found: readonly Verdict[]): Verdict {
  return verdicts.find((verdict) => found.includes(verdict)) ?? "absent";
}

function fieldOf(fields: ReadonlyMap<string, Part>, name: string): Part | undefined {
  return fields.get(name) ?? fields.entries().find(([own]) => spellingOf(own) === spellingOf(name))?.[1];
}

function spellingOf(name: string): string {
  return name.replace(/[-_ ]/g, "").toLowerCase();
}
