import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { shown } from "../arguments/given-options.ts";
import { withStoredDigits } from "../json-digits.ts";
import { type Json, jsonOf, jsonTextOf, parseJson } from "../json-values.ts";
import { KVError, withKey } from "../kv-error.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { checkNext } from "../writes/read-then-write.ts";
import type { CollectionEntry } from "./collection-entry.ts";
import { type StandardSchema, validated } from "./schema.ts";
import { showsAllFields, withoutStrippedFields } from "./stripped-fields.ts";
import { lossOfWriteBack } from "./write-back.ts";

export interface ReplaceOption {
  /**
   * Says that the value is no output of the schema, and replaces the stored one. Without this option, a put of a key that
   * was read is refused if writing the output back would apply a transform twice, or change or drop a stored field.
   * So is a put that moves such an output to another key in a transaction.
   */
  readonly replace?: boolean | undefined;
}

/** What the caller of a write has read before it. */
export interface PriorRead {
  /** The value of the written key, if it is JSON. */
  readonly stored: string | undefined;
  /** Whether the caller has got the schema's output for that value. */
  readonly hasSeenOutput?: boolean | undefined;
  readonly replace?: boolean | undefined;
  /** The numbers of other keys that have lost digits. */
  readonly roundedNumbers?: ReadonlySet<number> | undefined;
}

/** Converts between the values of a collection and their stored JSON. Each `action` follows "Cannot". */
export class CollectionCodec<Value, Input> {
  readonly #schema: StandardSchema<Input, Value> | undefined;
  /** With the prefix of the namespace, as errors name a key. */
  readonly #wholePrefix: string;

  constructor(schema: StandardSchema<Input, Value> | undefined, wholePrefix: string) {
    this.#schema = schema;
    this.#wholePrefix = wholePrefix;
  }

  get schema(): StandardSchema | undefined {
    return this.#schema;
  }

  get hasSchema(): boolean {
    return this.#schema !== undefined;
  }

  entry(action: string, { keyText: key, value, modified }: ScannedRecord): CollectionEntry<Value> {
    return { key, value: this.decode(action, key, value), revision: modified };
  }

  /**
   * Returns the text to store for the JSON of a value. Validates that JSON and not the given value, so that whatever is
   * written can be read.
   */
  encode(action: string, key: string, json: string, read?: PriorRead): string {
    const schema = this.#schema;
    let text = json;
    if (schema !== undefined) {
      const input: Json = JSON.parse(json);
      const output: unknown = validated(schema, input, action, this.#wholePrefix + key);
      const kept = read?.replace === true ? undefined : read?.stored;
      if (kept !== undefined && read?.hasSeenOutput) this.#checkWriteBack(schema, key, kept, json);
      // A schema may strip the fields of its input in place.
      if (!showsAllFields(output === input ? JSON.parse(json) : input, output))
        text = withoutStrippedFields(schema, json, kept);
    }
    return read ? withStoredDigits(this.#wholePrefix + key, text, read.stored, read.roundedNumbers) : text;
  }

  /** Turns the function of `modify` or `update` into one of stored bytes. Passes undefined and `deleteKey` on. */
  onJson<Other extends symbol | undefined>(
    action: "modify" | "update",
    key: string,
    next: (value: Input | undefined) => Input | Other | Promise<Input | Other>,
    roundedNumbersFor?: (json: string) => ReadonlySet<number> | undefined,
  ): (bytes: Bytes | undefined) => Promise<string | Other> {
    checkNext(action, next);
    return async (bytes) => {
      // A schema may change its input, so `next` gets a copy of its own.
      if (bytes !== undefined) this.decode(action, key, bytes);
      const given = bytes && (parseJson(bytes) as Input);
      const value = await next(given);
      if (value === undefined || typeof value === "symbol") return value as Other;
      if (action === "modify" && !this.hasSchema) checkModified(key, given, value);
      const json = jsonOf(value);
      return this.encode(action, key, json, {
        stored: bytes && jsonTextOf(bytes),
        roundedNumbers: roundedNumbersFor?.(json),
      });
    };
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

  #checkWriteBack(schema: StandardSchema, key: string, stored: string, written: string): void {
    const loss = lossOfWriteBack(schema, stored, written);
    if (loss === undefined) return;
    const text =
      `Cannot put ${shown(this.#wholePrefix + key)} after reading it: writing back what was read would ${loss}; ` +
      "use modify, whose function gets the stored value, or give {replace: true} to replace that value";
    throw new TypeError(printableQuote(text));
  }
}

/** Without a schema, nothing else notices a function that returns the value of an expression such as `a && b`. */
function checkModified(key: string, given: unknown, result: unknown): void {
  const isObject = (value: unknown): boolean => typeof value === "object" && value !== null;
  if (!isObject(given) || isObject(result)) return;
  const found = result === null ? "null" : `a ${typeof result}`;
  throw new TypeError(
    `Cannot modify ${JSON.stringify(key)}: the function has returned ${found} for an object; return the new object, or ` +
      "undefined to write nothing. To store another kind of value, use put",
  );
}

export function checkReadsValues(options: object): void {
  if ((options as ScanOptions | null)?.keysOnly)
    throw new TypeError("Cannot scan a collection with keysOnly: scan the namespace with its prefix instead");
}
