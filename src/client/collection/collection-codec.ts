import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { printableQuote } from "../../rpc/printable.ts";
import type { CounterBounds } from "../arguments/given-numbers.ts";
import { shown } from "../arguments/given-options.ts";
import { withStoredDigits } from "../json-digits.ts";
import { jsonOf, jsonTextOf, parseJson } from "../json-values.ts";
import { KVError, withKey } from "../kv-error.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { checkNext } from "../writes/read-then-write.ts";
import type { CollectionEntry } from "./collection-entry.ts";
import { resultOf, type StandardSchema, validated } from "./schema.ts";
import { type ModifiedValues, TypedWrite, unknownFieldsOf } from "./typed-write.ts";

export interface ReplaceOption {
  /**
   * Confirms that the put replaces a value that was read through a schema, with the fields that this schema does not know.
   * `putIfRevision` needs it for an existing key, and so does a put in a transaction that has read the key. To change a
   * value, use `modify` instead.
   */
  readonly replace?: boolean | undefined;
}

/** What the caller of a write has read before it, so that long numbers keep their digits. */
export interface PriorRead {
  /** The value of the written key, if it is JSON. */
  readonly stored: string | undefined;
  /** The numbers of other keys that have lost digits. */
  readonly roundedNumbers?: ReadonlySet<number> | undefined;
}

/** What `modify` needs to know of the other reads of its transaction. */
interface OtherReads {
  /** The unknown fields of all values that `modify` has read. Each call adds those of its own value. */
  readonly unknownFields: Set<string>;
  roundedNumbersFor(json: string): ReadonlySet<number> | undefined;
}

/** Converts between the values of a collection and their stored JSON. Each `action` follows "Cannot". */
export class CollectionCodec<Value, Input> {
  readonly #schema: StandardSchema<Input, Value> | undefined;
  /** With the prefix of the namespace, as errors name a key. */
  readonly #wholePrefix: string;
  readonly #storesAsGiven: boolean;
  #takesNumbers = false;

  constructor(schema: StandardSchema<Input, Value> | undefined, wholePrefix: string, storeAsGiven: boolean) {
    this.#storesAsGiven = storeAsGiven || schema === undefined;
    this.#schema = schema;
    this.#wholePrefix = wholePrefix;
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
  encode(action: string, key: string, json: string, read?: PriorRead, modified?: ModifiedValues): string {
    const [schema, whole] = [this.#schema, this.#wholePrefix + key];
    let text = json;
    if (schema !== undefined) {
      const output = validated(schema, JSON.parse(json), action, whole);
      const errorOf = (problem: string) =>
        new TypeError(printableQuote(`Cannot ${action} ${shown(whole)}: ${problem}`));
      if (!this.#storesAsGiven) text = new TypedWrite(schema, { json, output }, errorOf).storedText(modified);
    }
    return read ? withStoredDigits(whole, text, read.stored, read.roundedNumbers) : text;
  }

  /** Turns the function of `modify` or `update` into one of stored bytes. Passes undefined and `deleteKey` on. */
  onJson<Other extends symbol | undefined>(
    action: "modify" | "update",
    key: string,
    next: (value: Input | undefined) => Input | Other | Promise<Input | Other>,
    others?: OtherReads,
  ): (bytes: Bytes | undefined) => Promise<string | Other> {
    checkNext(action, next);
    return async (bytes) => {
      const stored = bytes && { output: this.decode(action, key, bytes), json: jsonTextOf(bytes) };
      if (stored && others && !this.#storesAsGiven)
        for (const field of unknownFieldsOf(stored)) others.unknownFields.add(field);
      // A schema may change its input, so `next` gets a copy of its own.
      const given = stored && (JSON.parse(stored.json) as Input);
      const value = await next(given);
      if (value === undefined || typeof value === "symbol") return value as Other;
      if (action === "modify" && !this.hasSchema) checkModified(key, given, value);
      const json = jsonOf(value);
      const read = { stored: stored?.json, roundedNumbers: others?.roundedNumbersFor(json) };
      return this.encode(action, key, json, read, { stored, unknownFields: others?.unknownFields });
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

  /** Throws TypeError if the schema accepts none of the numbers that the call makes likely. */
  checkCounter(key: string, by: bigint | number, bounds: CounterBounds): void {
    const schema = this.#schema;
    if (schema === undefined || this.#takesNumbers) return;
    this.#takesNumbers = [by, 0, 1, bounds?.min, bounds?.max].some(
      (sum) => sum !== undefined && !resultOf(schema, Number(sum)).issues,
    );
    if (this.#takesNumbers) return;
    throw new TypeError(
      `Cannot increment ${shown(this.#wholePrefix + key)}: a counter is a whole number, which the collection's schema ` +
        "refuses; keep counters in a collection of numbers, and give its limits as min and max",
    );
  }
}

/** The error of a put over a value that was read through a schema. `key` has its prefix. */
export function missingReplace(key: string): TypeError {
  const text =
    `Cannot put ${shown(key)} after reading it through a schema: a put replaces the whole value, with the fields that ` +
    "this schema does not know; to change or create the value, use modify(key, (stored) => ({ ...stored, ...changes })), " +
    "and to replace it, give {replace: true}";
  return new TypeError(printableQuote(text));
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
