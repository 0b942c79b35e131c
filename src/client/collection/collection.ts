import { type Bytes, concatBytes, emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { type GivenRange, rangeOf } from "../arguments/given-range.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CallContext, PutOptions, WriteOptions } from "../call-options.ts";
import { parseJson } from "../json-values.ts";
import type { KeyClient } from "../key-client.ts";
import { withCaller } from "../kv-error.ts";
import { checkListener } from "../notify.ts";
import type { CountOptions, ReadOptions, ScanOptions } from "../reads/range-reads.ts";
import { Scan } from "../reads/scan.ts";
import type { RegisterOptions, Registration } from "../registration/registration.ts";
import type { CacheOptions, KeyCache } from "../watch/key-cache.ts";
import type { DeleteRangeOptions } from "../writes/range-deletion.ts";
import type { Modifier, NextValue } from "../writes/read-then-write.ts";
import { CollectionCache, type CollectionCacheOptions } from "./collection-cache.ts";
import { CollectionCodec, checkReadsValues, checkString } from "./collection-codec.ts";
import type { CollectionEntry } from "./collection-entry.ts";
import { checkSchema, type StandardSchema } from "./schema.ts";

/** The client or the namespace that has made a collection. */
interface Parent extends Omit<KeyClient, "compact" | "revisionBefore"> {
  namespace(prefix: string): Parent;
  cache(options: CacheOptions): Promise<KeyCache>;
  register(key: string, value: string, options: RegisterOptions): Promise<Registration>;
}

/** What a transaction needs of a collection. */
interface CollectionParts<Value, Input> {
  readonly context: CallContext;
  /** With the prefix of the namespace. */
  readonly prefix: Bytes;
  readonly codec: CollectionCodec<Value, Input>;
}

/**
 * The keys with one prefix, whose values are JSON of one type. Keys are strings, without the prefix. A write stores the
 * JSON of its `Input`, and a read returns the schema's output, the `Value`. Each method is that of `KVClient`, and also
 * rejects with `NotValid` for a value that fails the schema, and with `NotJson` for a stored value that is no JSON.
 */
export class Collection<Value = unknown, Input = Value> {
  /** Calls for one key go here, because joining two strings is cheaper than the bytes of a namespace. */
  readonly #parent: Parent;
  readonly #ranges: Parent;
  readonly #prefix: string;
  readonly #parts: CollectionParts<Value, Input>;
  readonly #codec: CollectionCodec<Value, Input>;

  /** @internal */
  constructor(
    parent: Parent,
    context: CallContext,
    prefix: string,
    schema: StandardSchema<Input, Value> | undefined,
    parentPrefix = emptyBytes,
  ) {
    checkSchema(schema);
    this.#prefix = checkString("the prefix", prefix);
    this.#parent = parent;
    this.#ranges = parent.namespace(prefix);
    this.#codec = new CollectionCodec(schema, fromUtf8(parentPrefix) + prefix);
    this.#parts = { context, prefix: concatBytes([parentPrefix, toUtf8(prefix)]), codec: this.#codec };
  }

  /**
   * Returns undefined if `given` is no collection.
   *
   * @internal
   */
  static partsOf<Value, Input>(given: Collection<Value, Input>): CollectionParts<Value, Input> | undefined {
    return given instanceof Collection ? given.#parts : undefined;
  }

  /** Returns the value of a key, or undefined when the key does not exist. */
  async get(key: string, options: ReadOptions = {}): Promise<Value | undefined> {
    try {
      const bytes = await this.#parent.getBytes(this.#key(key), options);
      return bytes && this.#codec.decode("get", key, bytes);
    } catch (error) {
      throw withCaller(error);
    }
  }

  /** Like `get`, with the revision of the key's last change, which `putIfRevision` takes. */
  getEntry(key: string, options: ReadOptions = {}): Promise<CollectionEntry<Value> | undefined> {
    return awaited(async () => {
      const record = await this.#parent.getRecord(this.#key(key), options);
      return (
        record && { key, value: this.#codec.decode("get", key, record.value), revision: record.modified }
      );
    });
  }

  /** Sets the value of a key, and resolves with the revision of the write. */
  put(key: string, value: Input, options: PutOptions = {}): Promise<number> {
    return awaited(() => this.#parent.put(this.#key(key), this.#codec.encode("put", key, value), options));
  }

  /** Creates a key only if it does not exist yet, and resolves with whether it did so. */
  putIfAbsent(key: string, value: Input, options: PutOptions = {}): Promise<boolean> {
    return awaited(() =>
      this.#parent.putIfAbsent(this.#key(key), this.#codec.encode("put", key, value), options),
    );
  }

  /** Sets the value only if the key was last changed at `revision`, and resolves with whether it did so. */
  putIfRevision(key: string, value: Input, revision: number, options: PutOptions = {}): Promise<boolean> {
    return awaited(() =>
      this.#parent.putIfRevision(this.#key(key), this.#codec.encode("put", key, value), revision, options),
    );
  }

  /**
   * Atomically replaces a value with `next(value)`, and never deletes the key: if `next` returns undefined, nothing is
   * written. Resolves with the entry as it is afterwards, or with undefined if the key does not exist. `next` gets undefined
   * for a missing key, and runs again after a conflict.
   *
   * `next` gets the value as it is stored, once the schema has accepted it. So no transform runs twice, and
   * `{...value}` keeps the fields that only a newer schema knows.
   *
   * @example
   * await accounts.modify("ada", (account) => account && { ...account, balance: account.balance + 5 });
   */
  modify(
    key: string,
    next: Modifier<Input>,
    options: PutOptions = {},
  ): Promise<CollectionEntry<Value> | undefined> {
    return awaited(async () => {
      const entry = await this.#parent.modifyBytes(
        this.#key(key),
        this.#onJson("modify", key, next),
        options,
      );
      return (
        entry && { key, value: this.#codec.decode("modify", key, entry.value), revision: entry.revision }
      );
    });
  }

  /**
   * **Deletes the key if `next` returns undefined, also by a bare `return`. Prefer `modify`, which never deletes.**
   *
   * Otherwise it does what `modify` does, and resolves with the revision of the write.
   */
  update(
    key: string,
    next: (value: Input | undefined) => Input | undefined | Promise<Input | undefined>,
    options: PutOptions = {},
  ): Promise<number> {
    return awaited(() =>
      this.#parent.updateBytes(this.#key(key), this.#onJson("update", key, next), options),
    );
  }

  /** Removes a key, also one with an invalid value. Resolves with whether it existed. */
  delete(key: string, options: WriteOptions = {}): Promise<boolean> {
    return awaited(() => this.#parent.delete(this.#key(key), options));
  }

  /** Deletes the keys of a range, and resolves with their number. `{prefix: ""}` is the whole collection. */
  deleteRange(range: GivenRange, options: DeleteRangeOptions = {}): Promise<number> {
    return awaited(() => this.#ranges.deleteRange(range, options));
  }

  /** Counts the keys, also those with invalid values. */
  count(options: CountOptions = {}): Promise<number> {
    return awaited(() => this.#ranges.count(options));
  }

  /** Reads the entries in the order of their keys, all at one revision. */
  scan(options: Omit<ScanOptions, "keysOnly"> = {}): Scan<CollectionEntry<Value>> {
    checkReadsValues(options);
    return Scan.map(this.#ranges.scan(options), (record) => this.#codec.entry("read", record));
  }

  /** Loads the collection into a map in memory, which follows the cluster, and survives outages and invalid values. */
  cache(options: CollectionCacheOptions = {}): Promise<CollectionCache<Value>> {
    return awaited(async () => {
      rangeOf(options);
      checkOptions("cache the keys", options, optionsOf.collectionCache);
      const { onInvalid, ...others } = options;
      if (onInvalid !== undefined) checkListener("onInvalid", onInvalid);
      if (others.onDelay !== undefined) checkListener("onDelay", others.onDelay);
      const stored = await this.#ranges.cache(others);
      return new CollectionCache(
        stored,
        this.#parts.context.scope.clock,
        (record) => this.#codec.entry("cache", record),
        onInvalid,
      );
    });
  }

  /** Writes a key that exists for as long as this process runs. See `KVClient.register`. */
  register(key: string, value: Input, options: RegisterOptions = {}): Promise<Registration<Input>> {
    const encode = (given: Input): string => this.#codec.encode("register", key, given);
    return awaited(async () =>
      (await this.#parent.register(this.#key(key), encode(value), options)).encodedBy(encode),
    );
  }

  #key(key: string): string {
    return this.#prefix + checkString("a key", key);
  }

  /** Turns a function of values into one of their JSON. */
  #onJson(action: string, key: string, next: Modifier<Input>): NextValue<Bytes> {
    // The client refuses a `next` that is no function.
    if (typeof next !== "function") return next;
    return async (bytes) => {
      // A schema may change its input, so `next` gets a copy of its own.
      if (bytes !== undefined) this.#codec.decode(action, key, bytes);
      const given = bytes && (parseJson(bytes) as Input);
      const value = await next(given);
      if (action === "modify" && !this.#codec.hasSchema) checkModified(key, given, value);
      return value === undefined ? undefined : this.#codec.encode(action, key, value);
    };
  }
}

/** Turns an exception into a rejection. Bun finds the caller of a failed call only from the function that it awaits. */
async function awaited<Result>(call: () => Promise<Result>): Promise<Result> {
  try {
    return await call();
  } catch (error) {
    throw withCaller(error);
  }
}

/** Without a schema, nothing else notices a function that returns the value of an expression such as `a && b`. */
function checkModified(key: string, given: unknown, result: unknown): void {
  const isObject = (value: unknown): boolean => typeof value === "object" && value !== null;
  if (result === undefined || !isObject(given) || isObject(result)) return;
  const found = result === null ? "null" : `a ${typeof result}`;
  throw new TypeError(
    `Cannot modify ${JSON.stringify(key)}: the function has returned ${found} for an object; return the new object, or ` +
      "undefined to write nothing. To store another kind of value, use put",
  );
}
