/** Makes a key of each leaf of a document, for `import --nested`. A list is a leaf, so that it is always replaced whole. */

import { type Bytes, fromUtf8, fromUtf8Strict } from "../../lib/bytes.ts";
import { abridged } from "../../lib/text.ts";
import { endOfValue } from "../../protocols/json/value-bytes.ts";
import { isTypedLeaf } from "../kv/nested-formats.ts";
import { jsonText } from "../output/output.ts";
import { type ImportEntry, MalformedLine, type Reading } from "./reading.ts";
import { textBytes } from "./record.ts";

interface Leaf {
  readonly stored: string | Bytes;
  /** False for a number, a boolean, null, a list and an empty mapping. */
  readonly isText: boolean;
  /** A warning that an export will write this value differently. Set if only the format's reader can detect that. */
  readonly change?: string | undefined;
}

/** Returns the members of a value, or the value as a leaf. */
export type Opener<Value> = (value: Value) => Leaf | readonly (readonly [name: string, member: Value])[];

const levelsMax = 100;

export function* leafEntries<Value>(
  names: readonly string[],
  value: Value,
  open: Opener<Value>,
  reading: Reading,
  line: number,
): Generator<ImportEntry> {
  if (names.length > levelsMax) throw new MalformedLine(line, `found more than ${levelsMax} levels`);
  const opened = open(value);
  if (!("stored" in opened)) {
    for (const [name, member] of opened) yield* leafEntries([...names, name], member, open, reading, line);
    return;
  }
  const [key, { stored }] = [names.join("/"), opened];
  const read = () => {
    const change = opened.change ?? changeOf(names, opened);
    if (change !== undefined) reading.warnOfLeaf(line, `${jsonText(abridged(key, 200))} ${change}`);
    const bytes = typeof stored === "string" ? textBytes(stored, "value") : stored;
    return { type: "put", key: textBytes(key, "key"), value: bytes } as const;
  };
  yield { line, bytes: key.length + stored.length, read };
}

/** Opens valid and compact JSON. */
export const openJson: Opener<Bytes> = (json) => {
  if (json[0] === 0x22) return { stored: JSON.parse(fromUtf8(json)), isText: true };
  if (json[0] !== 0x7b || json.length === 2) return { stored: fromUtf8(json), isText: false };
  const members: [string, Bytes][] = [];
  for (let at = 1; at < json.length;) {
    const start = endOfValue(json, at)! + 1;
    const end = endOfValue(json, start)!;
    members.push([JSON.parse(fromUtf8(json.subarray(at, start - 1))), json.subarray(start, end)]);
    at = end + 1;
  }
  return members;
};

/** Returns a warning if `export --nested` will write this leaf differently. Stored values have no types, so it guesses. */
function changeOf(names: readonly string[], { stored, isText }: Leaf): string | undefined {
  if (names.some((name) => name.includes("/")))
    return "has a / in a name, and will be exported one level deeper";
  if (names.at(-1) === "" && stored.length === 0)
    return "looks like a directory marker, and will not be exported";
  if (typeof stored !== "string")
    return fromUtf8Strict(stored) === undefined ? undefined : "is binary, and will be exported as text";
  if (isText !== isTypedLeaf(stored)) return undefined;
  return isText ? "is text, and will be exported without its quotes" : "will be exported as text, in quotes";
}

export function needsMapping(line: number): MalformedLine {
  return new MalformedLine(
    line,
    "found a list, but --nested needs a mapping; leave it out for a list of records",
  );
}
