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
  readonly path: readonly string[];
  /** The object that has the field. */
  readonly holder: Json | undefined;
  /** Only this transform gets the object as it was given, so no other is called with it. */
  firstTransform?: Part;
  depth: number;
  /** The known verdicts, by the length of the remaining path. */
  readonly byDepth: Map<number, Map<Part, Verdict>>;
  /** The known verdicts at any depth, which all fields of one name share. */
  readonly anywhere: Map<Part, Verdict>;
}

/** What a transform makes of an object. */
interface Result {
  /** Whether it passes on fields that it does not know. Otherwise it may use any of them, through another function. */
  readonly isCopy: boolean;
  /** The spellings of the fields that it has put inside another field. */
  readonly collected: ReadonlySet<string>;
}

/** A later migration may need it. */
const versionSpelling = /version$|^v$/;
/** A function may build a recursive schema anew at each level. */
const outlinesMax = 2000;
const depthMax = 200;
const unknownName = "kvraftunknownfield";

export class DeclaredNames {
  readonly #schema: StandardSchema;
  readonly #value: Json;
  readonly #outlines = new Map<Part, SchemaOutline>();
  readonly #anywhere = new Map<string, Search["anywhere"]>();
  /** By transform and by object. */
  readonly #results = new Map<Part, Map<Json | undefined, Result>>();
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
    if (versionSpelling.test(spellingOf(name))) return false;
    const search: Search = {
      name,
      path,
      holder: path.reduce<Json | undefined>(partOf, this.#value),
      depth: 0,
      byDepth: new Map(),
      anywhere: this.#anywhere.getOrInsertComputed(name, () => new Map()),
    };
    const verdict = this.#verdictOf(search, this.#schema, path);
    return (verdict === "absent" ? this.#verdictOf(search, this.#schema) : verdict) === "stripped";
  }

  /** Whether a transform that `lacks` has met reads the field only to leave it out. */
  isDiscarded(name: string): boolean {
    return this.#outlines
      .values()
      .some((outline) => "discarded" in outline && outline.discarded.includes(name));
  }

  /** Without a `path`, it looks at each depth. */
  #verdictOf(search: Search, part: Part, path?: readonly string[]): Verdict {
    if (search.depth === depthMax) return "declared";
    const known = path ? search.byDepth.getOrInsertComputed(path.length, () => new Map()) : search.anywhere;
    if (!known.has(part)) {
      // A recursive part adds nothing to its own verdict.
      known.set(part, "absent");
      search.depth++;
      known.set(part, this.#ownVerdictOf(search, part, path));
      search.depth--;
    }
    return known.get(part)!;
  }

  #ownVerdictOf(search: Search, part: Part, path?: readonly string[]): Verdict {
    const outline = this.#outlineOf(part);
    switch (outline.kind) {
      case "any":
        return "passed";
      case "morph":
      case "transform":
        if (outline.used.some((name) => this.#isSameName(name, search.name))) return "declared";
        if (outline.kind === "morph" || path === undefined)
          return outline.passesField ? "declared" : "passed";
        if (outline.passesField && path.length > 0) return "declared";
        // It may put an object that it names in a second place.
        if (
          path.some((step) => outline.used.includes(step)) &&
          this.#verdictOf(search, this.#schema) === "declared"
        )
          return "declared";
        return this.#onlyCopies(search, part, path) ? "passed" : "declared";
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
        return firstOf(
          (path?.length === 0 ? this.#variantsFor(search.holder, outline.parts) : outline.parts).map(
            (member) => this.#verdictOf(search, member, path),
          ),
        );
      case "pipe":
        return this.#pipeVerdictOf(search, outline.parts, path);
    }
  }

  #pipeVerdictOf(search: Search, steps: readonly Part[], path?: readonly string[]): Verdict {
    const found = steps.values().map((step) => this.#verdictOf(search, step, path));
    return found.find((verdict) => verdict !== "passed") ?? "passed";
  }

  /** `path` leads from the input of the transform to the object that has the field. */
  #onlyCopies(search: Search, transform: Part, path: readonly string[]): boolean {
    search.firstTransform ??= transform;
    if (transform !== search.firstTransform) return false;
    if (path.length > 0) return true;
    const { isCopy, collected } = this.#resultOf(transform, search.holder);
    return isCopy && !collected.has(spellingOf(search.name));
  }

  #resultOf(transform: Part, holder: Json | undefined): Result {
    const byHolder = this.#results.getOrInsertComputed(transform, () => new Map());
    return byHolder.getOrInsertComputed(holder, () => transformResultOf(transform, holder));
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
    if (path === undefined && fields.some((each) => within(each.part) === "declared")) return "declared";
    return isOpen ? "passed" : "stripped";
  }

  /** Leaves out the objects with other literals, unless that is all of them, as before a preprocess changes a literal. */
  #variantsFor(holder: Json | undefined, members: readonly Part[]): readonly Part[] {
    const differs = ({ name, part }: ObjectOutline["fields"][number]): boolean => {
      const [outline, value] = [this.#outlineOf(part), partOf(holder, name)];
      return outline.kind === "scalar" && value !== undefined && outline.literals?.includes(value) === false;
    };
    const fitting = members.filter((member) => {
      const outline = this.#outlineOf(member);
      return outline.kind !== "object" || !outline.fields.some(differs);
    });
    return fitting.some((member) => this.#outlineOf(member).kind === "object") ? fitting : members;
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

function transformResultOf(transform: Part, value: Json | undefined): Result {
  try {
    const given = new Map(Object.entries(value!).map(([name, part]) => [spellingOf(name), part]));
    const input = structuredClone(value as object);
    if (!Array.isArray(input)) Object.assign(input, { [unknownName]: unknownName });
    const result = (transform as (value: unknown) => Json)(input);
    const fields = Object.entries(result!);
    const collected = fields.flatMap(([name, part]) => [
      ...spellingsIn(part).difference(spellingsIn(given.get(spellingOf(name)))),
    ]);
    return {
      isCopy: fields.some(([name]) => spellingOf(name) === unknownName),
      collected: new Set(collected),
    };
  } catch {
    return { isCopy: false, collected: new Set() };
  }
}

function spellingsIn(value: unknown): Set<string> {
  const found = new Set<string>();
  JSON.stringify(value, (name, part: unknown) => {
    found.add(spellingOf(name));
    return part instanceof Map ? Object.fromEntries(part) : part;
  });
  return found;
}

function spellingOf(name: string): string {
  return name.replace(/[-_ ]/g, "").toLowerCase();
}
