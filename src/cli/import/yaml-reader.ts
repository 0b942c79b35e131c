/** Reads YAML: a mapping with a member for each key, or a list of records. */

import type * as Yaml from "yaml";
import { noBreakSpaceIn, yamlProblem } from "../../config/yaml-problems.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { jsonText } from "../output/output.ts";
import { BoundedStringBuilder, textLengthMax } from "./bounded-string-builder.ts";
import { leafEntries, needsMapping, type Opener } from "./nested.ts";
import {
  damaged,
  flatExportAdvice,
  type ImportEntry,
  type ImportedPut,
  MalformedLine,
  type Reading,
  SpringDocuments,
  springCondition,
} from "./reading.ts";
import { isKeyField, isValueField, putOfAny, textBytes } from "./record.ts";
import { repeatedAdvice } from "./repeated-keys.ts";
import { textLines } from "./text-lines.ts";

/** The parser needs about a kilobyte for each word. So it gets the file in pieces of whole top-level members. */
const pieceLengthMin = 64 * 1024;
/** The maximum number of YAML tokens in a piece of the file that cannot be split further. It bounds the parser's memory. */
const piecePartsMax = 1_000_000;

export async function* yamlEntries(
  chunks: AsyncIterable<Bytes>,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const parser = new PieceParser(await import("yaml"), reading);
  let [piece, first] = [new BoundedStringBuilder(), 1];
  let isList: boolean | undefined;
  for await (const text of textLines(chunks, reading)) {
    const isItem = /^-(\s|$)/.test(text);
    const isMember = /^[^\s#%:[\]{},.-]/.test(text);
    if (/^(---|\.\.\.)/.test(text)) isList = undefined;
    else if (isItem || isMember) isList ??= isItem;
    // In a mapping, the items of a member's list need no indentation.
    if (piece.length >= pieceLengthMin && (isList ? isItem : isMember) && parser.canCut) {
      yield* parser.entries(piece.text(), first);
      [piece, first] = [new BoundedStringBuilder(), reading.lineCount];
    }
    if (/^(--- *)?[[{]/.test(text)) parser.canCut = false;
    piece.add(`${text}\n`);
    if (piece.length > textLengthMax) throw tooLong(first);
  }
  yield* parser.entries(piece.text(), first);
}

function tooLong(line: number): MalformedLine {
  return new MalformedLine(
    line,
    `the YAML value is too large: a top-level member may have ${piecePartsMax} tokens and ` +
      `${textLengthMax / 1024 ** 2}MiB; write each top-level member at the start of a line, or ${flatExportAdvice}`,
  );
}

/** A scalar that YAML reads as a number, a boolean or null. It keeps its text, so that `1.10` and `007` lose no digit. */
class Plain {
  readonly text: string;
  readonly json: string;
  /** Whether it is a number that JSON cannot spell, such as `0755`. */
  readonly isOddNumber: boolean;

  constructor(text: string, value: unknown) {
    this.text = value === null && text !== "" ? "null" : text;
    const isJsonNumber = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i.test(text);
    this.json = typeof value !== "number" ? String(value) : isJsonNumber ? text : JSON.stringify(text);
    this.isOddNumber = typeof value === "number" && !isJsonNumber;
  }
}

class PieceParser {
  readonly #yaml: typeof Yaml;
  readonly #reading: Reading;
  readonly #documents: SpringDocuments;
  /** The values with an anchor, by its name. An alias may lie in a later piece. */
  readonly #anchored = new Map<string, { value: unknown; size: number }>();
  /**
   * The top-level keys of this document, which `<<` must not overwrite. Hashed, as a substring would keep its source alive.
   */
  readonly #taken = new Set<number>();
  /** About how many bytes the values have, with each alias counted in full. */
  #size = 0;
  /** Returns the line of an offset in the piece that is being converted. */
  #lineAt = (_offset?: number): number => 0;
  /** The line of the top-level member that is being converted. */
  #line = 0;
  /** Whether the file may be split at unindented lines. False for flow style (brackets), where indentation means nothing. */
  canCut = true;

  constructor(yaml: typeof Yaml, reading: Reading) {
    this.#yaml = yaml;
    this.#reading = reading;
    this.#documents = new SpringDocuments(reading);
  }

  *entries(text: string, first: number): Generator<ImportEntry> {
    const { isMap, isSeq, isScalar, Lexer, LineCounter, parseAllDocuments } = this.#yaml;
    if (text.length > piecePartsMax && !new Lexer().lex(text).drop(piecePartsMax).next().done)
      throw tooLong(first);
    const lineCounter = new LineCounter();
    const lineAt = (offset = 0) => first - 1 + lineCounter.linePos(offset).line;
    this.#lineAt = lineAt;
    const space = noBreakSpaceIn(text);
    if (space !== undefined) throw new MalformedLine(first - 1 + space.line, space.problem);
    const options = { lineCounter, prettyErrors: false, uniqueKeys: false };
    for (const [at, { contents, errors, warnings, directives }] of parseAllDocuments(
      text,
      options,
    ).entries()) {
      if (at > 0) this.#endDocument();
      const [error] = [...errors, ...warnings];
      if (error !== undefined) {
        const found = yamlProblem(
          text.split("\n"),
          lineCounter.linePos(error.pos[0]).line,
          abridged(error.message, 200),
        );
        throw new MalformedLine(first - 1 + found.line, found.problem);
      }
      const line = lineAt(contents?.range[0]);
      if (isSeq(contents) && this.#reading.options.isNested) throw needsMapping(line);
      if (isSeq(contents)) for (const item of contents.items) yield this.#record(item, lineAt(item.range[0]));
      else if (isMap(contents)) {
        this.#checkIsNoRecord(
          contents.items.map(({ key }) => String(key)),
          line,
        );
        for (const { key } of contents.items) if (isScalar(key)) this.#taken.add(hashOf(key.source));
        for (const pair of contents.items)
          yield* this.#members(pair, lineAt((pair.key ?? pair.value)?.range[0]));
      } else if (contents !== null && !(isScalar(contents) && contents.source === ""))
        throw new MalformedLine(
          line,
          'found a single YAML value, wanted "key: value" lines or a list of records',
        );
      if (directives.docEnd) this.#endDocument();
    }
  }

  #endDocument(): void {
    this.#taken.clear();
    this.#documents.endDocument();
  }

  #checkIsNoRecord(names: readonly string[], line: number): void {
    const { format, isNested } = this.#reading.options;
    if (format !== undefined || isNested || !names.some(isKeyField) || !names.some(isValueField)) return;
    const ways =
      'write it as an item of a list ("- key: a"), or give --format yaml to store each member as a key';
    throw new MalformedLine(line, `the mapping may be one record; ${ways}`);
  }

  *#members(pair: Yaml.Pair, line: number): Generator<ImportEntry> {
    const members = new Map<string, unknown>();
    const bytes = this.#measure(line, () => this.#add(pair, members, new Set(), true));
    for (const [name, value] of members) {
      if (name !== "<<" && this.#isMerge(pair.key) && this.#taken.has(hashOf(name))) continue;
      this.#taken.add(hashOf(name));
      this.#documents.addMember(line, hasSpringCondition(name, value));
      if (this.#reading.options.isNested) {
        yield* leafEntries([name], value, openYaml, this.#reading, line);
        continue;
      }
      const read = (): ImportedPut => ({
        type: "put",
        key: textBytes(name, "key"),
        value: value instanceof Uint8Array ? value : textBytes(textOf(value), "value"),
      });
      yield { line, bytes, read };
    }
  }

  #record(item: unknown, line: number): ImportEntry {
    let record: unknown;
    const bytes = this.#measure(line, () => {
      record = this.#valueOf(item);
    });
    const read = () => {
      if (!(record instanceof Map))
        throw damaged('wanted a record with "key" and "value" as each item of the list');
      const isAbsent = (name: string, value: unknown) =>
        value instanceof Plain && value.json === "null" && !isValueField(name);
      const fields = [...record].filter(([name, value]) => !isAbsent(name, value));
      const texts = Object.fromEntries(
        fields.map(([name, value]) => [name, value instanceof Uint8Array ? value : textOf(value)]),
      );
      return putOfAny(texts, this.#reading, false, String);
    };
    return { line, bytes, read };
  }

  #measure(line: number, convert: () => void): number {
    this.#size = 0;
    this.#line = line;
    try {
      convert();
    } catch (error) {
      throw error instanceof MalformedLine ? error : new MalformedLine(line, messageOf(error));
    }
    // A few aliases of aliases can stand for gigabytes.
    if (this.#size > textLengthMax) throw tooLong(line);
    return this.#size;
  }

  /** `hasKeys` says that the members of a mapping become keys, as with --nested. */
  #valueOf(node: unknown, hasKeys = false): unknown {
    const { isAlias, isMap, isScalar, isSeq } = this.#yaml;
    if (isAlias(node)) {
      const anchored = this.#anchored.get(node.source);
      if (anchored === undefined)
        throw new MalformedLine(
          this.#lineOf(node),
          `found the alias *${abridged(node.source)} without an earlier anchor`,
        );
      this.#size += anchored.size;
      return anchored.value;
    }
    const before = this.#size;
    this.#size += 16;
    let value: unknown = new Plain("", null);
    if (isSeq(node)) value = node.items.map((item) => this.#valueOf(item));
    else if (isMap(node)) {
      const own = new Set<string>();
      value = node.items.reduce(
        (members, pair) => this.#add(pair, members, own, hasKeys),
        new Map<string, unknown>(),
      );
    } else if (isScalar(node)) {
      const { value: scalar, source = "" } = node;
      this.#size += source.length;
      if (scalar instanceof Uint8Array || typeof scalar === "string") value = scalar;
      else
        value =
          scalar === null || ["number", "boolean"].includes(typeof scalar)
            ? new Plain(source, scalar)
            : source;
    } else if (node !== null) throw damaged("found a YAML type that JSON does not have");
    const { anchor } = (node ?? {}) as { anchor?: string };
    if (anchor !== undefined) this.#anchored.set(anchor, { value, size: this.#size - before });
    return value;
  }

  /** `own` has the names that the mapping has written so far, which differ from those that `<<` has merged. */
  #add(
    { key, value }: Yaml.Pair,
    members: Map<string, unknown>,
    own: Set<string>,
    isKey: boolean,
  ): Map<string, unknown> {
    const { isNested } = this.#reading.options;
    const [given, member] = [this.#valueOf(key), this.#valueOf(value, isKey && isNested)];
    const name = given instanceof Uint8Array ? fromUtf8(given) : given instanceof Plain ? given.text : given;
    if (typeof name !== "string")
      throw new MalformedLine(
        this.#lineOf(key),
        "found a list or a mapping as a key, wanted text; render a template such as {{ x }} first, or put it in quotes",
      );
    if (given instanceof Plain && isNested)
      this.#reading.warnOfLeaf(this.#line, `the name ${abridged(name)} will be exported as text, in quotes`);
    if (isKey && isMissing(member) && !this.#reading.allows("empty-values"))
      this.#doubt(
        key,
        `${jsonText(abridged(name))} has no value; write "" or null, or give --allow empty-values to store ` +
          (isNested ? "null" : "empty text"),
      );
    const merged = [member].flat();
    if (!this.#isMerge(key) || !merged.every((each) => each instanceof Map))
      return this.#set(members, own, key, name, member);
    for (const [name, value] of merged.flatMap((each) => [...each]))
      if (!members.has(name)) members.set(name, value);
    return members;
  }

  #set(
    members: Map<string, unknown>,
    own: Set<string>,
    key: unknown,
    name: string,
    member: unknown,
  ): Map<string, unknown> {
    const { repeated } = this.#reading.options;
    if (own.has(name) && repeated === "first") return members;
    // Aliases may have made the values too large to compare.
    if (
      own.has(name) &&
      repeated === undefined &&
      this.#size <= textLengthMax &&
      jsonOf(members.get(name)) !== jsonOf(member)
    )
      this.#doubt(
        key,
        `the mapping has ${jsonText(abridged(name))} twice, with different values; ${repeatedAdvice}`,
      );
    own.add(name);
    return members.set(name, member);
  }

  /** Throws, unless --from passes over the top-level member. */
  #doubt(node: unknown, problem: string): void {
    if (this.#line >= this.#reading.options.from) throw new MalformedLine(this.#lineOf(node), problem);
  }

  #lineOf(node: unknown): number {
    return this.#yaml.isNode(node) && node.range ? this.#lineAt(node.range[0]) : this.#line;
  }

  /** In quotes, `<<` is an ordinary key. */
  #isMerge(key: unknown): boolean {
    if (!this.#yaml.isScalar(key) || key.source !== "<<") return false;
    return key.tag === undefined ? key.type === "PLAIN" : key.tag === "tag:yaml.org,2002:merge";
  }
}

const openYaml: Opener<unknown> = (value) => {
  if (value instanceof Map && value.size > 0) return [...value];
  if (typeof value === "string" || value instanceof Uint8Array) return { stored: value, isText: true };
  if (value instanceof Plain) return { stored: value.isOddNumber ? value.text : value.json, isText: false };
  const change = becomesText(value) ? "has an item that will be exported as text, in quotes" : undefined;
  return { stored: jsonOf(value), isText: false, change };
};

function hasSpringCondition(name: string, value: unknown): boolean {
  if (!(value instanceof Map)) return springCondition.test(name);
  return (
    /^spring(\.config(\.activate)?)?$/.test(name) &&
    [...value].some(([own, part]) => hasSpringCondition(`${name}.${own}`, part))
  );
}

/** Whether nothing follows a key, as after a template whose variable was not set. */
function isMissing(value: unknown): boolean {
  return value instanceof Plain && value.text === "";
}

function becomesText(value: unknown): boolean {
  if (value instanceof Map || Array.isArray(value)) return [...value.values()].some(becomesText);
  return value instanceof Uint8Array || (value instanceof Plain && value.isOddNumber);
}

function hashOf(name: string): number {
  return Number(Bun.hash(name));
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : value instanceof Plain ? value.text : jsonOf(value);
}

function jsonOf(value: unknown): string {
  if (value instanceof Plain) return value.json;
  if (Array.isArray(value)) return `[${value.map(jsonOf).join(",")}]`;
  if (value instanceof Map)
    return `{${[...value].map(([name, member]) => `${JSON.stringify(name)}:${jsonOf(member)}`).join(",")}}`;
  return JSON.stringify(value instanceof Uint8Array ? value.toBase64() : value);
}
