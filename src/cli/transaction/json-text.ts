import { abridged } from "../../lib/text.ts";
import { jsonValuesMax } from "../request-size.ts";

/** A value in a JSON text, and the line on which it begins. */
export type JsonNode = { readonly line: number } & (
  | { readonly kind: "object"; readonly fields: ReadonlyMap<string, JsonNode> }
  | { readonly kind: "list"; readonly items: readonly JsonNode[] }
  | { readonly kind: "string"; readonly text: string }
  /** A number, true, false or null. It is kept as source text, so that 64-bit integers lose no precision. */
  | { readonly kind: "word"; readonly text: string }
);

/** The maximum nesting depth of JSON objects and arrays. It bounds the parser's recursion; valid transactions need less. */
const depthMax = 64;

const blanks = /[ \t\r\n]*/y;
const wordOrMark = /[{}[\]:,]|[^ \t\r\n{}[\]:,"]*/y;

/**
 * Parses JSON. Unlike JSON.parse, records the line number of each value and refuses duplicate fields. At the first
 * problem, throws the error that `fail` returns. Calls `countObject` when an inner object begins, which may throw, too.
 */
export function parseJsonText(
  text: string,
  fail: (line: number, problem: string) => Error,
  countObject: (line: number) => void = () => {},
): JsonNode {
  return new JsonTextReader(text, fail, countObject).read();
}

class JsonTextReader {
  readonly #text: string;
  readonly #fail: (line: number, problem: string) => Error;
  readonly #countObject: (line: number) => void;
  #values = 0;
  /** The next token: a string with its quotes, a word, or a mark such as `{`. Empty at the end of the text. */
  #token = "";
  /** The line of the next token. */
  #line = 1;
  /** The offset in `#text` just after `#token`. */
  #end = 0;

  constructor(
    text: string,
    fail: (line: number, problem: string) => Error,
    countObject: (line: number) => void,
  ) {
    this.#countObject = countObject;
    this.#text = text;
    this.#fail = fail;
  }

  read(): JsonNode {
    this.#advance();
    const node = this.#value(1);
    if (this.#token !== "") throw this.#unexpected("the end of the text");
    return node;
  }

  #value(depth: number): JsonNode {
    const line = this.#line;
    if (depth > depthMax) throw this.#fail(line, `objects and lists are nested more than ${depthMax} deep`);
    if (++this.#values > jsonValuesMax)
      throw this.#fail(line, `found more than ${jsonValuesMax} values in the JSON`);
    if (this.#token === "{") {
      if (depth > 1) this.#countObject(line);
      const fields = new Map<string, JsonNode>();
      this.#parts("}", () => {
        const name = this.#string("the name of a field in double quotes");
        if (fields.has(name))
          throw this.#fail(this.#line, `the field ${JSON.stringify(name)} is there twice`);
        if (this.#token !== ":") throw this.#unexpected('":"');
        this.#advance();
        fields.set(name, this.#value(depth + 1));
      });
      return { kind: "object", line, fields };
    }
    if (this.#token === "[") {
      const items: JsonNode[] = [];
      this.#parts("]", () => items.push(this.#value(depth + 1)));
      return { kind: "list", line, items };
    }
    if (this.#token.startsWith('"')) return { kind: "string", line, text: this.#string("a string") };
    const text = this.#token;
    if (decode(text) === undefined) throw this.#unexpected("a value");
    this.#advance();
    return { kind: "word", line, text };
  }

  /** Parses an object or an array up to its closing bracket `close`. Calls `readPart` for each comma-separated element. */
  #parts(close: string, readPart: () => void): void {
    this.#advance();
    if (this.#token !== close) {
      readPart();
      while (this.#token === ",") {
        this.#advance();
        readPart();
      }
    }
    if (this.#token !== close) throw this.#unexpected(`"," or "${close}"`);
    this.#advance();
  }

  #string(wanted: string): string {
    const text = this.#token.startsWith('"') ? decode(this.#token) : undefined;
    if (typeof text !== "string") throw this.#unexpected(wanted);
    this.#advance();
    return text;
  }

  #advance(): void {
    const text = this.#text;
    const start = endOf(blanks, text, this.#end);
    for (let at = this.#end; at < start; at++) if (text.charCodeAt(at) === 0x0a) this.#line++;
    this.#end = text[start] === '"' ? endOfString(text, start) : endOf(wordOrMark, text, start);
    this.#token = text.slice(start, this.#end);
  }

  #unexpected(wanted: string): Error {
    const token = this.#token;
    const shown = abridged(token);
    const found = token === "" ? "the end of the text" : shown.startsWith('"') ? shown : `"${shown}"`;
    return this.#fail(this.#line, `not valid JSON: found ${found}, wanted ${wanted}`);
  }
}

/** Matches the sticky regular expression `pattern` at `start`, and returns the offset after the match. */
function endOf(pattern: RegExp, text: string, start: number): number {
  pattern.lastIndex = start;
  pattern.test(text);
  return pattern.lastIndex;
}

/**
 * Returns the offset after the JSON string that begins at `start`. If the closing quote is missing, the string ends at the
 * end of the line.
 */
function endOfString(text: string, start: number): number {
  for (let at = start + 1; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit === 0x22) return at + 1;
    if (unit === 0x0a) return at;
    if (unit === 0x5c) at++;
  }
  return text.length;
}

/** Decodes a string, a number, true, false or null. Returns undefined when it is not valid. */
function decode(token: string): unknown {
  try {
    return JSON.parse(token);
  } catch {
    return undefined;
  }
}
