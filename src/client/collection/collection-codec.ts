import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { printableQuote } from "../../rpc/printable.ts";
import type { CounterBounds } from "../arguments/given-numbers.ts";
import { shown } from "../arguments/given-options.ts";
import { withStoredDigits } from "../json-digits.ts";
import { type Json, jsonOf, jsonTextOf, parseJson } from "../json-values.ts";
import { KVError, withKey } from "../kv-error.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { checkNext } from "../writes/read-then-write.ts";
import type { CollectionEntry } from "./collection-entry.ts";
import { mergedValueOf } from "./merged-value.ts";
import { readsAs } from "./output-json.ts";
import { resultOf, type StandardSchema, validated } from "./schema.ts";
import { showsAllFields, withoutStrippedFields } from "./stripped-fields.ts";
import { lossOfWriteBack } from "./write-back.ts";

export interface ReplaceOption {
  /**
   * Says that the value is no output of the schema, and replaces the stored one, with its unknown fields. Without this
   * option, a put of a key that was read changes only what the program has changed, or is refused.
   */
  readonly replace?: boolean | undefined;
}

/** What the caller of a write has read before it. */
export interface PriorRead {
  /** The value of the written key, if it is JSON. */
  readonly stored: string | undefined;
  /** Whether the caller has got the schema's output for that value. */
  readonly hasSeenOutput?: boolean | undefined;
  /** Whether the key still has `stored`, or a value that was derived from it. */
  readonly mayMerge?: boolean | undefined;
  readonly onMerge?: (() => void) | undefined;
  readonly replace?: boolean | undefined;
  /** Whether the transaction has read an unknown field with this name and value. */
  readonly hasReadField?: ((field: string) => boolean) | undefined;
  /** The numbers of other keys that have lost digits. */
  readonly roundedNumbers?: ReadonlySet<number> | undefined;
}

/** Converts between the values of a collection and their stored JSON. Each `action` follows "Cannot". */
export class CollectionCodec<Value, Input> {
  readonly #schema: StandardSchema<Input, Value> | undefined;
  /** With the prefix of the namespace, as errors name a key. */
  readonly #wholePrefix: string;
  #takesNumbers = false;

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
      const loss =
        kept !== undefined && read?.hasSeenOutput ? lossOfWriteBack(schema, kept, json) : undefined;
      // A schema may strip the fields of its input in place.
      if (!showsAllFields(output === input ? JSON.parse(json) : input, output)) {
        const old = loss === undefined ? kept : undefined;
        text = withoutStrippedFields(schema, this.#wholePrefix + key, json, old, read?.hasReadField);
      }
      if (loss !== undefined) {
        const merged = read?.mayMerge ? mergedValueOf(schema, kept!, text) : { loss };
        if ("loss" in merged) throw this.#refusal(key, merged.loss);
        text = merged.text;
        read?.onMerge?.();
      }
      // Whatever was kept of the stored value, the next read must return what the program has given.
      if (kept !== undefined && text !== json && !readsAs(schema, text, json))
        throw this.#refusal(
          key,
          "either drop stored fields that the schema hides, or read differently because of them",
        );
    }
    return read ? withStoredDigits(this.#wholePrefix + key, text, read.stored, read.roundedNumbers) : text;
  }

  /** Turns the function of `modify` or `update` into one of stored bytes. Passes undefined and `deleteKey` on. */
  onJson<Other extends symbol | undefined>(
    action: "modify" | "update",
    key: string,
    next: (value: Input | undefined) => Input | Other | Promise<Input | Other>,
    otherReadsFor?: (json: string) => Omit<PriorRead, "stored">,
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
        ...otherReadsFor?.(json),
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

  #refusal(key: string, loss: string): TypeError {
    const text =
      `Cannot put ${shown(this.#wholePrefix + key)} after reading it: writing back what was read would ${loss}; ` +
      "use modify, whose function gets the stored value, or give {replace: true} to replace that value";
    return new TypeError(printableQuote(text));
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
