/** The schema in the form that `encode` and `decode` walk. */
import { emptyBytes } from "../../lib/bytes.ts";
import type { MessageName } from "./messages.ts";
import { enums, messages } from "./schema.ts";

export const fieldKind = {
  bool: 0,
  enum: 1,
  uint32: 2,
  int64: 3,
  uint64: 4,
  bytes: 5,
  string: 6,
  message: 7,
} as const;
export const wireType = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const;
export const emptyList: readonly unknown[] = Object.freeze([]);
const zeroValues = [false, 0, 0, 0n, 0n, emptyBytes, "", undefined];

export interface Field {
  readonly name: string;
  /** The field's protobuf tag: its number, and the wire type of one value. */
  readonly tag: number;
  readonly kind: number;
  readonly isList: boolean;
  readonly layout: Layout | undefined;
}

export interface Layout {
  readonly fields: Field[];
  readonly byNumber: (Field | undefined)[];
  /** The decoded form of an empty message: every field has its zero value. */
  readonly empty: Record<string, unknown>;
}

const layouts = new Map<MessageName, Layout>();

export function layoutOf(message: MessageName): Layout {
  const known = layouts.get(message);
  if (known !== undefined) return known;
  const layout: Layout = { fields: [], byNumber: [], empty: {} };
  layouts.set(message, layout);
  for (const [written, [number, typeOrList]] of Object.entries<readonly [number, string]>(
    messages[message],
  )) {
    const type = typeOrList.replace("[]", "");
    const kind =
      type in messages ? fieldKind.message : type in enums ? fieldKind.enum : fieldKind[type as "bool"];
    const camelCase = written.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
    layout.empty[camelCase] = type === typeOrList ? zeroValues[kind] : emptyList;
    const field = {
      // The key of an object is interned, so a lookup by it is fast.
      name: Object.keys(layout.empty).at(-1)!,
      tag: number * 8 + (kind >= fieldKind.bytes ? wireType.delimited : wireType.varint),
      kind,
      isList: type !== typeOrList,
      layout: kind === fieldKind.message ? layoutOf(type as MessageName) : undefined,
    };
    layout.fields.push(field);
    layout.byNumber[number] = field;
  }
  return layout;
}
