/** Reads the definition of a schema of Zod, Valibot or ArkType, one level at a time. No standard describes these definitions. */

export type Outline =
  /** `any` accepts each value, `scalar` has no fields, and `opaque` may declare any field. */
  | { readonly kind: "any" | "scalar" | "opaque" }
  /** Without `rest`, the object strips the fields that it does not name. */
  | { readonly kind: "object"; readonly fields: ReadonlyMap<string, Part>; readonly rest: Part | undefined }
  /** The parts are the items of an array, the steps of a pipe, or the members of a union or an intersection. */
  | { readonly kind: "array" | "pipe" | "union"; readonly parts: readonly Part[] };

/** A function, because a recursive schema has no end. */
export type Part = () => Outline;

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
}

type Fields = Readonly<Record<string, object>>;

/** The `json` of a type of ArkType. An array is a union. */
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

const scalarType = /^(string|number|boolean|bigint|null|undefined|literal|enum|nativeenum|picklist|never)$/;
const anyValue: Part = () => ({ kind: "any" });

export function outlineOf(schema: object): Outline {
  const own = schema as {
    "~standard"?: { vendor?: string };
    _zod?: { def: object };
    _def?: object;
    json?: ArkNode;
  };
  const vendor = own["~standard"]?.vendor;
  if (vendor === "arktype") return arkOutlineOf(own.json!);
  if (vendor === "zod") return definedOutlineOf(own._zod?.def ?? own._def!);
  return vendor === "valibot" ? definedOutlineOf(schema) : { kind: "opaque" };
}

function definedOutlineOf(definition: Definition): Outline {
  const { shape, entries, rest, items = [], options = [], pipe, getter } = definition;
  const type = definition.typeName?.slice("Zod".length).toLowerCase() ?? (definition.type as string);
  // Zod 3 keeps the item of an array, and a branded schema, in `type`.
  const inner = typeof definition.type === "object" ? definition.type : undefined;
  if (Array.isArray(pipe))
    return listOf(
      "pipe",
      pipe.filter(({ kind }: Definition) => kind === "schema"),
    );
  switch (type) {
    case "object":
    case "loose_object":
    case "object_with_rest": {
      const fields = Object.entries((typeof shape === "function" ? shape() : shape) ?? entries!);
      return {
        kind: "object",
        fields: new Map(fields.map(([name, part]) => [name, () => outlineOf(part)])),
        rest: type === "loose_object" ? anyValue : restOf(definition),
      };
    }
    case "record":
      return {
        kind: "object",
        fields: new Map(),
        rest: () => outlineOf(definition.valueType ?? definition.value!),
      };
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
      return listOf("pipe", [definition.in, definition.out]);
    case "lazy":
      // A getter of Valibot may choose the schema by the value.
      return getter!.length === 0 ? listOf("pipe", [getter!()]) : { kind: "opaque" };
    case "any":
    case "unknown":
    case "transform":
      return { kind: "any" };
  }
  const wrapped = definition.innerType ?? definition.wrapped ?? definition.schema ?? inner;
  if (wrapped !== undefined) return outlineOf(wrapped);
  return { kind: scalarType.test(type) ? "scalar" : "opaque" };
}

function restOf({ unknownKeys, catchall, rest }: Definition): Part | undefined {
  const part = catchall ?? rest;
  // In Zod 3, an object without a catchall has `never` there.
  if (part && (part as { _def?: Definition })._def?.typeName !== "ZodNever") return () => outlineOf(part);
  return unknownKeys === "passthrough" ? anyValue : undefined;
}

function listOf(kind: "array" | "pipe" | "union", schemas: readonly (object | null | undefined)[]): Outline {
  return { kind, parts: schemas.flatMap((schema) => (schema ? () => outlineOf(schema) : [])) };
}

function arkOutlineOf(node: ArkNode): Outline {
  if (typeof node === "string")
    // The name of a morph begins with `$ark.`, and that of a recursive type with `$` alone.
    return {
      kind:
        node === "object" || node.startsWith("$ark.") ? "any" : scalarType.test(node) ? "scalar" : "opaque",
    };
  if (Array.isArray(node)) return arkListOf("union", node);
  const { morphs, branches, sequence, required = [], optional = [], index = [], domain } = node;
  if (morphs !== undefined) return arkListOf("pipe", [node.in, ...morphs]);
  if (branches !== undefined) return arkListOf("union", branches);
  if (sequence !== undefined) {
    const { prefix = [], optionals = [], defaultables, variadic, postfix = [] } = sequence as ArkObject;
    const items = [...prefix, ...optionals, ...postfix];
    if (defaultables !== undefined) return { kind: "opaque" };
    return arkListOf("array", items.length > 0 ? [...items, variadic] : [variadic ?? sequence]);
  }
  if ("unit" in node) return { kind: "scalar" };
  if (domain === undefined) return { kind: "proto" in node ? "opaque" : "any" };
  if (arkOutlineOf(domain).kind === "scalar") return { kind: "scalar" };
  const values = index.map(({ value }) => value);
  const indexed: Part = () => (values.length === 1 ? arkOutlineOf(values[0]!) : arkListOf("union", values));
  return {
    kind: "object",
    fields: new Map([...required, ...optional].map(({ key, value }) => [key, () => arkOutlineOf(value)])),
    rest: values.length > 0 ? indexed : node.undeclared === "delete" ? undefined : anyValue,
  };
}

function arkListOf(kind: "array" | "pipe" | "union", nodes: readonly (ArkNode | undefined)[]): Outline {
  return { kind, parts: nodes.flatMap((node) => (node === undefined ? [] : () => arkOutlineOf(node))) };
}
