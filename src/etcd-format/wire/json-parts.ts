import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader } from "../../lib/codec.ts";
import { descriptorOf, messageAsJson } from "./json.ts";
import type { MessageName } from "./messages.ts";

/**
 * Translates one message to JSON part by part. A part has whole fields, or only the tag and the length of a nested message,
 * whose parts follow. A list may go on in the next part.
 */
export class JsonParts {
  readonly #name: MessageName;
  /** The last field that was translated. If it is a list, that is still open. */
  #field: { readonly name: string; readonly isList: boolean } | undefined;
  #nested: { readonly parts: JsonParts; missingBytes: number } | undefined;

  constructor(name: MessageName) {
    this.#name = name;
  }

  /** Returns the text without the outer braces. After the last part, another message may begin. */
  translate(part: Bytes, isLast: boolean): string {
    const text = this.#continueNested(part) ?? this.#beginNested(part) ?? this.#wholeFields(part);
    if (!isLast) return text;
    assert(this.#nested === undefined, "a nested message ends within its parent");
    const end = this.#field?.isList ? "]" : "";
    this.#field = undefined;
    return text + end;
  }

  #continueNested(part: Bytes): string | undefined {
    const nested = this.#nested;
    if (nested === undefined) return undefined;
    nested.missingBytes -= part.length;
    if (nested.missingBytes !== 0) return nested.parts.translate(part, false);
    this.#nested = undefined;
    return `${nested.parts.translate(part, true)}}`;
  }

  #beginNested(part: Bytes): string | undefined {
    if (part.length === 0) return undefined;
    const reader = new ByteReader(part);
    const number = reader.varint() >> 3;
    const field = descriptorOf(this.#name).fields.find((each) => each.number === number);
    if (field?.message === undefined) return undefined;
    const missingBytes = reader.varint();
    if (missingBytes <= reader.remaining) return undefined;
    assert(reader.remaining === 0, "the start of a nested message is a part of its own");
    this.#nested = { parts: new JsonParts(field.message.name as MessageName), missingBytes };
    return `${this.#before(field.name, field.fieldKind === "list")}{`;
  }

  #wholeFields(part: Bytes): string {
    let text = "";
    for (const [name, value] of Object.entries(messageAsJson(this.#name, part))) {
      const [json, isList] = [JSON.stringify(value), Array.isArray(value)];
      text += this.#before(name, isList) + (isList ? json.slice(1, -1) : json);
    }
    return text;
  }

  /** Returns the text between the last value and the next one, which belongs to the field `name`. */
  #before(name: string, isList: boolean): string {
    const last = this.#field;
    this.#field = { name, isList };
    if (last?.name === name) return ",";
    return `${last === undefined ? "" : last.isList ? "]," : ","}"${name}":${isList ? "[" : ""}`;
  }
}
