/** Looks up the fields of one value in the outline of a schema. */

import { type Json, partOf } from "../json-values.ts";
import type { StandardSchema } from "./schema.ts";
import { type ObjectOutline, type Part, type SchemaOutline, schemaOutlineOf } from "./schema-outline.ts";

/**
 * What a schema does with a field: it may declare it, passes it on unchecked, strips it, or has no object at its path. If
 * the members of a union disagree, the earlier verdict holds.
 */
const verdicts = ["declared", "passed", "stripped", "absent"] as const;
type Verdict = (typeof verdicts)[number];

interface Search {
  readonly name: string;
  /** The object that has the field. */
  readonly holder: Json | undefined;
  /** The known verdicts, by the length of the remaining path. */
  readonly byDepth: Map<number, Map<Part, Verdict>>;
  /** The known verdicts at any depth, which all fields of one name share. */
  readonly anywhere: Map<Part, Verdict>;
}

/** A function may build a recursive schema anew at each level. */
const outlinesMax = 2000;

export class DeclaredNames {
  readonly #schema: StandardSchema;
  readonly #value: Json;
  readonly #outlines = new Map<Part, SchemaOutline>();
  readonly #anywhere = new Map<string, Search["anywhere"]>();
  /** By transform and by object, the spellings of the fields that the result has. */
  readonly #copied = new Map<Part, Map<Json | undefined, ReadonlySet<string>>>();
  readonly #spellings = new Map<string, string>();

  constructor(schema: StandardSchema, value: Json) {
    this.#schema = schema;
    this.#value = value;
  }

  /**
   * Whether the object at `path` certainly strips the field `name`. A preprocess may rename a field, so a name counts as
   * declared in any spelling, as `user_id` for `userId`. It may also move an object, so if the schema lacks the path, all
   * its objects must strip the field.
   */
  lacks(path: readonly string[], name: string): boolean {
    const search = {
      name,
      holder: path.reduce<Json | undefined>(partOf, this.#value),
      byDepth: new Map(),
      anywhere: this.#anywhere.getOrInsertComputed(name, () => new Map()),
    };
    const verdict = this.#verdictOf(search, this.#schema, path);
    return (verdict === "absent" ? this.#verdictOf(search, this.#schema) : verdict) === "stripped";
  }

  /** Without a `path`, it looks at each depth. */
  #verdictOf(search: Search, part: Part, path?: readonly string[]): Verdict {
    const known = path ? search.byDepth.getOrInsertComputed(path.length, () => new Map()) : search.anywhere;
    if (!known.has(part)) {
      // Until its verdict is known, a recursive part is in doubt.
      known.set(part, "declared");
      known.set(part, this.#ownVerdictOf(search, this.#outlineOf(part), path));
    }
    return known.get(part)!;
  }

  #ownVerdictOf(search: Search, outline: SchemaOutline, path?: readonly string[]): Verdict {
    switch (outline.kind) {
      case "any":
        return "passed";
      case "transform":
        // No getter tells what it reads from its own copy of the object.
        return outline.words.has(search.name) ? "declared" : "passed";
      case "scalar":
        return "absent";
      case "opaque":
        return "declared";
      case "object":
        return this.#objectVerdictOf(search, outline, path);
      case "array":
        return path?.length === 0
          ? "absent"
          : firstOf(outline.parts.map((item) => this.#verdictOf(search, item, path?.slice(1))));
      case "union":
        return firstOf(outline.parts.map((member) => this.#verdictOf(search, member, path)));
      case "pipe":
        return this.#pipeVerdictOf(search, outline.parts, path);
    }
  }

  #pipeVerdictOf(search: Search, steps: readonly Part[], path?: readonly string[]): Verdict {
    let isAccepted = false;
    for (const step of steps) {
      const verdict = this.#verdictOf(search, step, path);
      if (verdict !== "passed") return verdict;
      const { kind } = this.#outlineOf(step);
      // A record has accepted the field. A transform that then only hides it has not stripped it.
      if (isAccepted && kind === "transform" && path?.length === 0 && !this.#isCopied(search, step))
        return "declared";
      isAccepted ||= kind === "object";
    }
    return "passed";
  }

  #isCopied({ holder, name }: Search, transform: Part): boolean {
    const byHolder = this.#copied.getOrInsertComputed(transform, () => new Map());
    return byHolder
      .getOrInsertComputed(holder, () => spellingsInResultOf(transform, holder))
      .has(spellingOf(name));
  }

  #objectVerdictOf(search: Search, { fields, rest }: ObjectOutline, path?: readonly string[]): Verdict {
    // A field that accepts any value declares all of its content.
    const within = (part: Part, restOfPath?: readonly string[]): Verdict => {
      const verdict = this.#verdictOf(search, part, restOfPath);
      return verdict === "passed" ? "declared" : verdict;
    };
    const step = path?.[0] ?? search.name;
    const field =
      fields.find(({ name }) => name === step) ?? fields.find(({ name }) => this.#isSameName(name, step));
    const part = field?.part ?? rest;
    const isOpen = field === undefined && rest !== undefined && this.#outlineOf(rest).kind === "any";
    if (path?.length) return isOpen ? "passed" : part === undefined ? "absent" : within(part, path.slice(1));
    if (part !== undefined && !isOpen) return "declared";
    // A preprocess has built the required fields that the value lacks, perhaps of this field.
    const inner = fields.filter(
      ({ name, isRequired }) =>
        path === undefined || (isRequired && partOf(search.holder, name) === undefined),
    );
    const hasIt = ({ name, part }: (typeof fields)[number]): boolean =>
      within(part) === "declared" &&
      (path === undefined || !Object.keys(search.holder!).some((own) => this.#isSameName(own, name)));
    return inner.some(hasIt) ? "declared" : isOpen ? "passed" : "stripped";
  }

  #outlineOf(part: Part): SchemaOutline {
    if (this.#outlines.size >= outlinesMax) return this.#outlines.get(part) ?? { kind: "opaque" };
    return this.#outlines.getOrInsertComputed(part, schemaOutlineOf);
  }

  #isSameName(one: string, other: string): boolean {
    return (
      this.#spellings.getOrInsertComputed(one, spellingOf) ===
      this.#spellings.getOrInsertComputed(other, spellingOf)
    );
  }
}

function firstOf(found: readonly Verdict[]): Verdict {
  return verdicts.find((verdict) => found.includes(verdict)) ?? "absent";
}

function spellingsInResultOf(transform: Part, value: Json | undefined): Set<string> {
  try {
    return new Set(
      Object.keys((transform as (value: unknown) => object)(structuredClone(value))).map(spellingOf),
    );
  } catch {
    return new Set();
  }
}

function spellingOf(name: string): string {
  return name.replace(/[-_ ]/g, "").toLowerCase();
}
