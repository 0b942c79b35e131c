/** Reads the definition of a schema of Zod, Valibot or ArkType, one level at a time. No standard describes these. */

import { type TransformSource, transformSourceOf } from "./transform-source.ts";

/** A schema, the function of a transform, or a node of ArkType. */
export type Part = object | string;

export type SchemaOutline =
  /** `any` accepts each value, and `opaque` may declare any field. */
  | { readonly kind: "any" | "opaque" }
  /** With `literals`, it accepts only those values. */
  | { readonly kind: "scalar"; readonly literals?: readonly unknown[] }
  /** A `morph` is a function of ArkType whose position is unknown, so it is never called. */
  | ({ readonly kind: "transform" | "morph" } & TransformSource)
  | ObjectOutline
  /** The parts are the items of an array, the steps of a pipe, or the members of a union or an intersection. */
  | { readonly kind: "array" | "pipe" | "union"; readonly parts: readonly Part[] };

export interface ObjectOutline {
  readonly kind: "object";
  readonly fields: readonly { readonly name: string; readonly part: Part }[];
  /** Without it, the object strips the fields that it does not name. */
  readonly rest: Part | undefined;
}

/** A definition of Zod 3, Zod 4 or Valibot. */
interface Definition {
  readonly type?: string | object;
  readonly typeName?: string;
  readonly kind?: string;
  readonly shape?: Fields | (() => Fields);
  readonly entries?: Fields;
  readonly catchall?: object;
  readonly unknownKeys?: string;
  readonly rest?: object | null;
  readonly valueType?: object;
  readonly value?: object;
  readonly values?: readonly unknown[];
  readonly literal?: unknown;
  readonly element?: object;
  readonly item?: object;
  readonly items?: readonly object[];
  readonly options?: readonly object[];
  readonly left?: object;
  readonly right?: object;
  readonly innerType?: object;
  readonly wrapped?: object;
  readonly schema?: object;
  readonly getter?: () => object;
  readonly in?: object;
  readonly out?: object;
  readonly pipe?: unknown;
  readonly transform?: object;
  readonly operation?: object;
  readonly effect?: { readonly type: string; readonly transform?: object };
}

type Fields = Readonly<Record<string, object>>;

interface ArkType {
  readonly json: ArkNode;
  readonly internal: ArkMorphs & { readonly references: readonly ArkMorphs[] };
}

interface ArkMorphs {
  readonly morphs?: readonly object[];
}

/** An array is a union. */
type ArkNode = string | ArkNode[] | ArkObject;

interface ArkObject {
  readonly domain?: ArkNode;
  readonly in?: ArkNode;
  readonly morphs?: readonly ArkNode[];
  readonly branches?: readonly ArkNode[];
  readonly required?: readonly ArkField[];
  readonly optional?: readonly ArkField[];
  readonly index?: readonly ArkField[];
  readonly undeclared?: string;
  readonly sequence?: ArkNode;
  readonly prefix?: readonly ArkNode[];
  readonly optionals?: readonly ArkNode[];
  readonly defaultables?: readonly ArkNode[];
  readonly variadic?: ArkNode;
  readonly postfix?: readonly ArkNode[];
}

interface ArkField {
  readonly key: string;
  readonly value: ArkNode;
}

/** Both are also nodes of ArkType. */
const anyPart: Part = "object";
const opaquePart: Part = "opaque";
const scalarType = /^(string|number|boolean|bigint|date|null|undefined|nativeenum|never)$/;

export function schemaOutlineOf(part: Part): SchemaOutline {
  try {
    const { "~standard": standard } = part as { "~standard"?: { vendor?: string } };
    if (standard?.vendor === "arktype") return arkTypeOutlineOf(part as ArkType);
    if (standard?.vendor === "zod" || standard?.vendor === "valibot")
      return definedOutlineOf(definitionOf(part));
    if (standard !== undefined) return { kind: "opaque" };
    const isMorph = typeof part === "object" && "morph" in part;
    if (!isMorph && typeof part !== "function") return arkOutlineOf(part as ArkNode);
    const source = transformSourceOf(isMorph ? (part.morph as object) : part);
    return source === undefined ? { kind: "opaque" } : { kind: isMorph ? "morph" : "transform", ...source };
  } catch {
    // The getter of a lazy schema may need the value.
    return { kind: "opaque" };
  }
}

function definitionOf(schema: Part): Definition {
  const { _zod, _def } = schema as { _zod?: { def: Definition }; _def?: Definition };
  return _zod?.def ?? _def ?? (schema as Definition);
}

function definedOutlineOf(definition: Definition): SchemaOutline {
  const { rest, items = [], options = [], pipe, getter, effect, schema } = definition;
  const type = definition.typeName?.slice("Zod".length).toLowerCase() ?? (definition.type as string);
  // Zod 3 keeps the item of an array, and a branded schema, in `type`.
  const inner = typeof definition.type === "object" ? definition.type : undefined;
  if (Array.isArray(pipe))
    return listOf(
      "pipe",
      pipe.map((step: Definition) => (step.kind === "schema" ? step : step.operation)),
    );
  switch (type) {
    case "object":
    case "loose_object":
    case "object_with_rest":
      return objectOutlineOf(definition);
    case "record":
      return { kind: "object", fields: [], rest: definition.valueType ?? definition.value };
    case "array":
    case "tuple":
    case "strict_tuple":
    case "tuple_with_rest":
      return listOf("array", [definition.element, definition.item, inner, ...items, rest]);
    case "union":
    case "discriminatedunion":
    case "variant":
    case "intersect":
    case "intersection":
      return listOf("union", [...options, definition.left, definition.right]);
    case "pipe":
    case "pipeline":
    case "transform":
      return listOf("pipe", stepsOf(definition));
    case "effects":
      return listOf(
        "pipe",
        effect!.type === "preprocess" ? [effect!.transform, schema] : [schema, effect!.transform],
      );
    case "lazy":
      return listOf("pipe", [getter!.length === 0 ? getter!() : opaquePart]);
    case "literal":
      return { kind: "scalar", literals: definition.values ?? [definition.literal ?? definition.value] };
    case "enum":
    case "picklist":
      return {
        kind: "scalar",
        literals: definition.values ?? definition.options ?? Object.values(definition.entries!),
      };
    case "any":
    case "unknown":
      return { kind: "any" };
  }
  const wrapped = definition.innerType ?? definition.wrapped ?? inner;
  return wrapped ? listOf("pipe", [wrapped]) : { kind: scalarType.test(type) ? "scalar" : "opaque" };
}

/** Zod nests the steps of a pipe in pairs. */
function stepsOf(pipe: Definition): (Part | undefined)[] {
  const flat = (step: object | undefined): (Part | undefined)[] =>
    step && ["pipe", "transform"].includes(definitionOf(step).type as string)
      ? stepsOf(definitionOf(step))
      : [step];
  return [...flat(pipe.in), pipe.transform, ...flat(pipe.out)];
}

function objectOutlineOf({ type, shape, entries, unknownKeys, catchall, rest }: Definition): ObjectOutline {
  const named = (typeof shape === "function" ? shape() : shape) ?? entries!;
  const fields = Object.entries(named).map(([name, part]) => ({ name, part }));
  // In Zod 3, an object without a catchall has `never` there.
  const others = catchall && definitionOf(catchall).typeName === "ZodNever" ? undefined : (catchall ?? rest);
  const isLoose = type === "loose_object" || unknownKeys === "passthrough" || others != null;
  // A loose object asks for further fields. Without any field of its own, it only says that the value is an object.
  return {
    kind: "object",
    fields,
    rest: !isLoose ? undefined : fields.length > 0 ? opaquePart : (others ?? anyPart),
  };
}

/** The `json` of a type only names its morphs, so all of them count as coming first. */
function arkTypeOutlineOf({ json, internal }: ArkType): SchemaOutline {
  const morphsOf = ({ morphs = [] }: ArkMorphs): object[] =>
    morphs.filter((morph) => !("~standard" in morph));
  const all = internal.references.flatMap(morphsOf).map((morph) => ({ morph }));
  return listOf("pipe", [...all, ...morphsOf(internal), json]);
}

function arkOutlineOf(node: ArkNode): SchemaOutline {
  if (typeof node === "string") {
    // The name of a morph begins with `$ark`.
    if (node === "object" || /^\$ark\d*\./.test(node)) return { kind: "any" };
    return { kind: scalarType.test(node) ? "scalar" : "opaque" };
  }
  if (Array.isArray(node)) return listOf("union", node);
  const { morphs, branches, sequence, required = [], optional = [], index = [], domain } = node;
  if (morphs !== undefined) return listOf("pipe", [node.in, ...morphs]);
  if (branches !== undefined) return listOf("union", branches);
  if (sequence !== undefined) {
    const { prefix = [], optionals = [], defaultables, variadic, postfix = [] } = sequence as ArkObject;
    const items = [...prefix, ...optionals, ...postfix];
    if (defaultables !== undefined) return { kind: "opaque" };
    return listOf("array", items.length > 0 ? [...items, variadic] : [variadic ?? sequence]);
  }
  if ("unit" in node) return { kind: "scalar", literals: [node.unit] };
  if (domain === undefined) return { kind: "proto" in node ? "opaque" : "any" };
  if (arkOutlineOf(domain).kind === "scalar") return { kind: "scalar" };
  const fields = [...required, ...optional].map(({ key, value }) => ({ name: key, part: value }));
  const unnamed = node.undeclared === "delete" ? undefined : anyPart;
  return { kind: "object", fields, rest: index.length > 1 ? opaquePart : (index[0]?.value ?? unnamed) };
}

function listOf(
  kind: "array" | "pipe" | "union",
  parts: readonly (Part | null | undefined)[],
): SchemaOutline {
  return { kind, parts: parts.filter((part) => part != null) };
}
