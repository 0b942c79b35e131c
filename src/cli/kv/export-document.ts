/** Writes keys as one document for another program, or refuses before the first byte. */
import { type Bytes, equalBytes, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import type { Context, Output } from "../context.ts";
import { tellWarning } from "../output/messages.ts";
import { keysText } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";
import type { ExportFormat } from "./export-formats.ts";

export interface DocumentLayout {
  readonly format: ExportFormat;
  /** The number of bytes that are removed from the start of each key. */
  readonly strippedBytes: number;
  readonly names: "keys" | "variables" | "nested";
}

interface Exported {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly lease?: string | undefined;
  readonly expires?: number | undefined;
}

const pieceLength = 64 * 1024;
const shownKeysMax = 5;

/** Returns the number of keys that the document will have. Throws at the first that it cannot hold. */
export async function checkDocument(
  context: Context,
  records: AsyncIterable<Exported>,
  layout: DocumentLayout,
): Promise<number> {
  const clashOf = { keys: () => undefined, variables: sameNames(records, layout), nested: keysAsPrefixes() }[
    layout.names
  ];
  const warnings = new Map<string, { shown: string[]; count: number }>();
  let [count, expiring] = [0, 0];
  for await (const record of records) {
    const { key, value, lease, expires } = record;
    const name = nameOf(record, layout);
    if (name === undefined) continue;
    const problem = layout.format.problemOf(name, value) ?? (await clashOf(name, key));
    if (problem !== undefined) throw cannotExport(key, problem);
    for (const text of layout.format.warningsOf?.(value) ?? []) {
      const warning = warnings.get(text) ?? { shown: [], count: 0 };
      if (++warning.count <= shownKeysMax) warning.shown.push(shown(key));
      warnings.set(text, warning);
    }
    count++;
    if ((lease ?? expires) !== undefined) expiring++;
  }
  for (const [text, { shown, count }] of warnings)
    tellWarning(
      context,
      `${shown.join(", ")}${count > shown.length ? ` and ${count - shown.length} more` : ""}: ${text}`,
    );
  if (expiring > 0)
    tellWarning(context, `this format leaves out the lease or the TTL of ${keysText(expiring)}`);
  return count;
}

/** Writes records that `checkDocument` has accepted. Stops when the output takes no more. */
export async function writeDocument(
  records: AsyncIterable<Exported>,
  layout: DocumentLayout,
  output: Pick<Output, "send">,
  onKey: () => void,
): Promise<void> {
  let piece = "";
  let previous: string | undefined;
  for await (const record of records) {
    const name = nameOf(record, layout);
    if (name === undefined) continue;
    piece += layout.format.entryOf(name, record.value, previous);
    previous = name;
    onKey();
    if (piece.length < pieceLength) continue;
    if (!(await output.send(toUtf8(piece)))) return;
    piece = "";
  }
  await output.send(toUtf8(piece + layout.format.endOf(previous)));
}

/** Returns undefined for the empty key by which Consul marks a directory, unless the document holds it as a normal key. */
function nameOf(
  { key, value }: Exported,
  { format, strippedBytes, names }: DocumentLayout,
): string | undefined {
  const name = fromUtf8Strict(key.subarray(strippedBytes));
  if (name === undefined) throw cannotExport(key, "it is not UTF-8 text");
  const isDirectoryMarker = value.length === 0 && key.at(-1) === 0x2f;
  if (isDirectoryMarker && (names !== "keys" || format.problemOf(name, value) !== undefined))
    return undefined;
  return names === "variables" ? variableOf(name) : name;
}

/** Letters beyond ASCII stay, and are refused: as _ they would give a name that nobody expects. */
function variableOf(path: string): string {
  return path
    .replace(/^[/:]+/, "")
    .replaceAll(/[^\w\x80-\uffff]/g, "_")
    .replaceAll(/[a-z]+/g, (letters) => letters.toUpperCase());
}

type ClashFinder = (name: string, key: Bytes) => Promise<string | undefined> | string | undefined;

/** Remembers only a hash of each name. If one repeats, it searches the earlier records. */
function sameNames(records: AsyncIterable<Exported>, layout: DocumentLayout): ClashFinder {
  const taken = new Set<number>();
  const search = async (name: string, key: Bytes): Promise<string | undefined> => {
    for await (const other of records) {
      if (equalBytes(other.key, key)) break;
      if (nameOf(other, layout) === name)
        return `it would be ${abridged(name, 200)}, as ${shown(other.key)} is`;
    }
    return undefined;
  };
  return (name, key) => {
    const hash = Number(Bun.hash(name));
    if (taken.has(hash)) return search(name, key);
    taken.add(hash);
    return undefined;
  };
}

/** Returns a check for a key that is also the prefix of others, as `a` is of `a/b`. Keys between the two begin with `a`. */
function keysAsPrefixes(): ClashFinder {
  let starts: { name: string; key: string }[] = [];
  return (name, key) => {
    starts = starts.filter((start) => name.startsWith(start.name));
    const other = starts.find((start) => name[start.name.length] === "/");
    starts.push({ name, key: shown(key) });
    return other && `its prefix ${other.key} is a key, too, and --nested cannot represent both`;
  };
}

function shown(key: Bytes): string {
  return abridged(quoteWord(key), 200);
}

function cannotExport(key: Bytes, problem: string): KvraftError {
  return new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot export the key ${shown(key)} in this format: ${problem}; --format kvraft holds any key`,
  );
}
