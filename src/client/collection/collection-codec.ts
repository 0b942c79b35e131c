import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { shown } from "../arguments/given-options.ts";
import { jsonOf, parseJson } from "../json-values.ts";
import { KVError, withKey } from "../kv-error.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import type { CollectionEntry } from "./collection-entry.ts";
import { type StandardSchema, validated } from "./schema.ts";

/** Converts between the values of a collection and their stored JSON. Each `action` follows "Cannot". */
export class CollectionCodec<Value, Input> {
  readonly #schema: StandardSchema<Input, Value> | undefined;
  /** With the prefix of the namespace, as errors name a key. */
  readonly #wholePrefix: string;

  constructor(schema: StandardSchema<Input, Value> | undefined, wholePrefix: string) {
    this.#schema = schema;
    this.#wholePrefix = wholePrefix;
  }

  get hasSchema(): boolean {
    return this.#schema !== undefined;
  }

  entry(action: string, { keyText: key, value, modified }: ScannedRecord): CollectionEntry<Value> {
    return { key, value: this.decode(action, key, value), revision: modified };
  }

  /** Validates the JSON and not the given value, so that whatever is written can be read. */
  encode(action: string, key: string, value: Input): string {
    const json = jsonOf(value, "refused");
    if (this.#schema !== undefined)
      validated(this.#schema, JSON.parse(json), action, this.#wholePrefix + key);
    return json;
  }

  decode(action: string, key: string, bytes: Bytes): Value {
    let value: unknown;
    try {
      value = parseJson(bytes);
    } catch (error) {
      const whole = this.#wholePrefix + key;
      const text = `Cannot ${action} ${shown(whole)}: its value is not JSON (${messageOf(error)}); replace or delete it`;
      throw withKey(new KVError("refused", "NotJson", printableQuote(text)), whole);
    }
    return this.#schema === undefined
      ? (value as Value)
      : validated(this.#schema, value, action, this.#wholePrefix + key);
  }
}

export function checkString(what: string, given: string): string {
  if (typeof given === "string") return given;
  throw new TypeError(`Cannot use ${shown(given)} as ${what} of a collection: wanted a string`);
}

export function checkReadsValues(options: ScanOptions): void {
  if (options?.keysOnly)
    throw new TypeError("Cannot scan a collection with keysOnly: scan the namespace with its prefix instead");
}
