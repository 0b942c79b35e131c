/**
 * Reads a JSON text strictly. JSON.parse cannot do that: it tells no lines, rounds numbers of 64 bits, and ignores the first
 * of two fields with one name.
 */
import { findNodeAtLocation, type JSONPath, type JSONVisitor, parseTree, visit } from "jsonc-parser";
import { jsonValuesMax } from "../../client/request-size.ts";
import { isUtf8 } from "../../env/is-utf8.ts";
import { makeRoomForShapes } from "../../env/shapes.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { abridged } from "../../lib/text.ts";
import { lineOfWrongBytes, type Outline, outlineOf } from "./outline.ts";

export type Path = Readonly<JSONPath>;

/** A number as it was written, so that it loses no digit. */
export class JsonNumber {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export interface JsonDocument {
  /** Its numbers are of the class JsonNumber. */
  readonly value: unknown;
  /**
   * Returns the line on which a value begins, or its object if it is missing. This reads the text again, so it is for
   * errors.
   */
  lineOf(path: Path): number;
}

/** What the reader of a document tells its caller. */
export interface DocumentSource {
  error(line: number, problem: string): Error;
  /** An inner object begins. This may throw. */
  countPart(line: number): void;
}

/** Bounds the recursion of the parser. Valid transactions need less. */
const depthMax = 64;
const aName = "the name of a field in double quotes";

/** Throws the error of `source` at the first problem. */
export function readDocument(content: Bytes, source: DocumentSource, outline?: Outline): JsonDocument {
  if (!isUtf8(content))
    throw source.error(
      lineOfWrongBytes(content),
      "found bytes that are not UTF-8 text; write them in a field such as valueBase64 or valueHex",
    );
  const { bytes, longStrings } = outline ?? outlineOf(content);
  const text = fromUtf8(bytes);
  makeRoomForShapes(bytes);
  const builder = new ValueBuilder(text, longStrings, source);
  visit(text, builder.visitor, { disallowComments: true });
  const lineOf = (path: Path) => {
    const root = parseTree(text)!;
    const nodeAt = (path: Path) => findNodeAtLocation(root, [...path]);
    const { offset } = nodeAt(path) ?? nodeAt(path.slice(0, -1)) ?? root;
    let line = 1;
    for (let at = 0; at < offset; at++) if (text.charCodeAt(at) === 0x0a) line++;
    return line;
  };
  return { value: builder.value, lineOf };
}

export function isJsonObject(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber)
  );
}

/** Builds the value from the events of the parser, whose lines count from 0. */
class ValueBuilder {
  value: unknown;
  readonly #text: string;
  readonly #longStrings: Outline["longStrings"];
  readonly #source: DocumentSource;
  readonly #open: (unknown[] | Record<string, unknown>)[] = [];
  #name = "";
  #valueCount = 0;
  #stringCount = 0;
  /** What must come next, for the message of a syntax error. */
  #wanted = "a value";

  constructor(text: string, longStrings: Outline["longStrings"], source: DocumentSource) {
    this.#text = text;
    this.#longStrings = longStrings;
    this.#source = source;
  }

  readonly visitor: JSONVisitor = {
    onObjectBegin: (_offset, _length, line) => {
      // Without a prototype, `__proto__` is a field like any other.
      this.#begin(Object.create(null), line, aName);
      if (this.#open.length > 1) this.#source.countPart(line + 1);
    },
    onArrayBegin: (_offset, _length, line) => this.#begin([], line, "a value"),
    onObjectEnd: (offset) => this.#end(offset, "}"),
    onArrayEnd: (offset) => this.#end(offset, "]"),
    onObjectProperty: (name, _offset, _length, line) => {
      this.#name = this.#whole(name);
      if (this.#name in this.#open.at(-1)!)
        throw this.#source.error(line + 1, `the field ${JSON.stringify(this.#name)} is there twice`);
      this.#wanted = '":"';
    },
    onSeparator: (mark) => {
      this.#wanted = mark === "," && !Array.isArray(this.#open.at(-1)) ? aName : "a value";
    },
    onLiteralValue: (value, offset, length, line) => {
      if (typeof value === "number")
        this.#add(new JsonNumber(this.#text.slice(offset, offset + length)), line);
      else this.#add(typeof value === "string" ? this.#whole(value) : value, line);
      this.#afterValue();
    },
    onError: (_code, offset, length, line) => {
      const shown = abridged(this.#text.slice(offset, offset + length));
      const found = shown === "" ? "the end of the text" : shown.startsWith('"') ? shown : `"${shown}"`;
      throw this.#source.error(line + 1, `not valid JSON: found ${found}, wanted ${this.#wanted}`);
    },
  };

  #whole(text: string): string {
    return this.#longStrings.get(this.#stringCount++) ?? text;
  }

  #add(value: unknown, line: number): void {
    if (this.#open.length >= depthMax)
      throw this.#source.error(line + 1, `objects and lists are nested more than ${depthMax} deep`);
    if (++this.#valueCount > jsonValuesMax)
      throw this.#source.error(line + 1, `found more than ${jsonValuesMax} values in the JSON`);
    const parent = this.#open.at(-1);
    if (parent === undefined) this.value = value;
    else if (Array.isArray(parent)) parent.push(value);
    else parent[this.#name] = value;
  }

  #begin(container: unknown[] | Record<string, unknown>, line: number, wanted: string): void {
    this.#add(container, line);
    this.#open.push(container);
    this.#wanted = wanted;
  }

  #end(offset: number, mark: string): void {
    // The parser also ends a container at the end of the text, before it reports the missing mark.
    if (this.#text[offset] !== mark) return;
    this.#open.pop();
    this.#afterValue();
  }

  #afterValue(): void {
    const parent = this.#open.at(-1);
    if (parent === undefined) this.#wanted = "the end of the text";
    else this.#wanted = Array.isArray(parent) ? '"," or "]"' : '"," or "}"';
  }
}
