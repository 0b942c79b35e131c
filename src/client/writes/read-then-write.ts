import { backoffMs } from "../../env/tasks/backoff.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import { type Bytes, equalBytes, fromUtf8Strict } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import type { TxnOperation } from "../../wire/transaction/transaction.ts";
import {
  decodeTransactionResult,
  type TransactionResult,
} from "../../wire/transaction/transaction-result.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { lifetimeOf } from "../arguments/given-lifetime.ts";
import { keyOf } from "../arguments/given-range.ts";
import { nextLifetimeOf } from "../arguments/modified-lifetime.ts";
import {
  abandonable,
  type CallOptions,
  type ModifyOptions,
  type RenameOptions,
  type TimedOptions,
  timeoutOf,
} from "../call-options.ts";
import { conflictPauseMsMax } from "../client-limits.ts";
import { KVError, unchanged, withKey } from "../kv-error.ts";
import { changeOf, type SendChange } from "./change.ts";
import { deleteOf, putOf, transactionOf, valueBytes } from "./compound-writes.ts";
import { Jitter } from "./jitter.ts";
import { KeyMutex } from "./key-mutex.ts";

/** The function of `update` returns this value to delete the key. */
export const deleteKey: unique symbol = Symbol.for("kvraft.deleteKey");

/** The function of `update`. It gets undefined for a missing key, and returns the new value or `deleteKey`. */
export type NextValue<Value extends string | Bytes = string> = (
  value: Value | undefined,
) => GivenBytes | typeof deleteKey | Promise<GivenBytes | typeof deleteKey>;

/** The function of `modify`, for bytes. */
export type BytesModifier = (
  value: Bytes | undefined,
) => GivenBytes | undefined | Promise<GivenBytes | undefined>;

/** The function of `modify`. It gets undefined for a missing key, and returns undefined to write nothing. */
export type Modifier<Value> = (value: Value | undefined) => Value | undefined | Promise<Value | undefined>;

/** The value of a key after `modify`, and the revision of its last change. */
export interface Modified {
  readonly value: Bytes;
  readonly revision: number;
}

export interface ReadThenWriteOptions {
  readonly scope: Scope;
  readonly send: SendChange;
  readonly getRecord: (key: Bytes, options: CallOptions) => Promise<KeyRecord | undefined>;
  /** Returns a random string, which seeds the jitter of the backoff after a conflict. */
  readonly newName: () => string;
  /** The default time limit of a call, in ms. */
  readonly timeoutMs: number;
}

type Written = TransactionResult & { readonly revision: number };

/** Given a key's current record, returns the operations to run, or undefined to write nothing. */
type OperationsFor = (record: KeyRecord | undefined) => Promise<readonly TxnOperation[] | undefined>;

/**
 * Implements `modify`, `update` and `rename` with optimistic concurrency: reads the key, writes only if the key is still
 * unchanged, and retries after a conflict.
 */
export class ReadThenWrite {
  readonly #options: ReadThenWriteOptions;
  readonly #jitter: Jitter;
  readonly #mutex: KeyMutex;

  constructor(options: ReadThenWriteOptions) {
    this.#options = options;
    this.#jitter = new Jitter(options.newName);
    this.#mutex = new KeyMutex(options.scope);
  }

  /** Implements `KeyClient.update` and `updateBytes`. `read` converts the stored bytes into the argument of `next`. */
  async update<Value extends string | Bytes>(
    key: GivenBytes,
    read: (value: Bytes) => Value,
    next: NextValue<Value>,
    options: ModifyOptions,
  ): Promise<number> {
    const [kept, nextLifetime] = [keyOf(key), nextLifetimeOf("update", options)];
    checkNext("update", next);
    const written = await this.#write("update", kept, options, async (record) => {
      const value = await next(record && read(record.value));
      if (value === deleteKey) return [deleteOf(kept)];
      if (value === undefined)
        throw new TypeError(
          "Cannot update: the function has returned undefined; return the new value, or the exported deleteKey to " +
            "delete the key. To write nothing, use modify",
        );
      return [putOf(kept, valueBytes(value), nextLifetime(record && lifetimeOf(record)))];
    });
    return written!.revision;
  }

  async modify(key: GivenBytes, next: BytesModifier, options: ModifyOptions): Promise<Modified | undefined> {
    const [kept, nextLifetime] = [keyOf(key), nextLifetimeOf("modify", options)];
    checkNext("modify", next);
    let last: Modified | undefined;
    const written = await this.#write("modify", kept, options, async (record) => {
      const given = await next(record?.value);
      const value = given === undefined ? undefined : valueBytes(given);
      last = value ? { value, revision: 0 } : record && { value: record.value, revision: record.modified };
      return value && [putOf(kept, value, nextLifetime(record && lifetimeOf(record)))];
    });
    return written === undefined ? last : { value: last!.value, revision: written.revision };
  }

  async rename(from: GivenBytes, to: GivenBytes, options: RenameOptions): Promise<boolean> {
    const [source, target, nextLifetime] = [keyOf(from), keyOf(to), nextLifetimeOf("rename", options)];
    const isFree = { subject: "created", relation: "equal", keys: target, operand: 0 } as const;
    const written = await this.#write("rename", source, options, async (record) => {
      if (record === undefined) return undefined;
      const move = equalBytes(source, target)
        ? []
        : [deleteOf(source), putOf(target, record.value, nextLifetime(lifetimeOf(record)))];
      const transaction = transactionOf(options.overwrite === true ? [] : [isFree], move);
      return [{ type: "transaction", transaction }];
    });
    return written?.results[0]?.transaction?.isTrue === true;
  }

  /**
   * Reads a key, passes its record to `operationsFor`, and runs the returned operations. Retries if the key has changed
   * since the read. If `operationsFor` returns undefined, writes nothing and returns undefined.
   */
  async #write(
    name: string,
    key: Bytes,
    options: CallOptions,
    operationsFor: OperationsFor,
  ): Promise<Written | undefined> {
    const { scope, timeoutMs } = this.#options;
    const { clock } = scope;
    const deadlineMs = clock.monotonicMs() + timeoutOf(options, timeoutMs);
    const withRest = () => {
      if (scope.isClosed) throw unchanged("not-done", "Closed", name, "the client is closed");
      if (options.signal?.aborted) throw unchanged("not-done", "Aborted", name, "the call was aborted");
      const leftMs = deadlineMs - clock.monotonicMs();
      if (leftMs > 0) return { ...options, timeoutMs: leftMs };
      throw unchanged("not-done", "Deadline", name, "the time was up");
    };
    await this.#mutex.begin(name, key, withRest());
    let conflicts = 0;
    try {
      for (; ; conflicts++) {
        const startedMs = clock.monotonicMs();
        const written = await this.#tryOnce(name, key, withRest, operationsFor);
        if (written?.isTrue !== false) return written;
        const attemptMs = clock.monotonicMs() - startedMs;
        await this.#pause(name, backoffMs(attemptMs, conflictPauseMsMax, conflicts), withRest());
      }
    } catch (error) {
      const isLate = error instanceof KVError && error.outcome === "not-done" && error.code === "Deadline";
      if (!isLate || conflicts === 0) throw withKey(error, key);
      const why = `other clients have changed the key after ${conflicts} reads, until the time was up`;
      throw withKey(unchanged("not-done", "Deadline", name, why), key);
    } finally {
      this.#mutex.end(key);
    }
  }

  /** Reads `key`, then writes only if the key is still unchanged. If it has changed, the result's `isTrue` is false. */
  async #tryOnce(
    name: string,
    key: Bytes,
    /**
     * Returns the options of the next request, with the call's remaining time as its timeout. Throws when the time is up.
     */
    withRest: () => TimedOptions,
    operationsFor: OperationsFor,
  ): Promise<Written | undefined> {
    const { scope, send, getRecord } = this.#options;
    const record = await getRecord(key, withRest());
    const rest = withRest();
    const late = "the time was up before its function had returned";
    const operations = await abandonable(scope, name, operationsFor(record), rest, late);
    if (operations === undefined) return undefined;
    const operand = record?.modified ?? 0;
    const isSame = { subject: "modified", relation: "equal", keys: key, operand } as const;
    // The transaction has no `else` branch on purpose. Such a branch could return the key's new value after a conflict, but
    // that could make the result too large for the servers to keep for retries. If the reply were then lost, a retry might
    // not find out whether the write happened.
    const transaction = transactionOf([isSame], operations);
    const read = (payload: ByteReader, { revision }: AnswerHead) => ({
      revision,
      ...decodeTransactionResult(payload, transaction),
    });
    return send(name, changeOf(transaction), read, withRest());
  }

  /**
   * Waits for a pseudo-random time of at most `mostMs`, so that clients that conflict on a key do not all retry at the same
   * moment.
   */
  #pause(name: string, mostMs: number, rest: TimedOptions): Promise<unknown> {
    const { scope } = this.#options;
    return abandonable(scope, name, scope.sleep(mostMs * this.#jitter.next()), rest, "the time was up");
  }
}

export function checkNext(action: string, next: unknown): void {
  if (typeof next !== "function")
    throw new TypeError(`Cannot ${action}: wanted a function that returns the new value of the key`);
}

/** Turns the function of `modify` into one of bytes. */
export function onText(next: Modifier<string>): BytesModifier {
  checkNext("modify", next);
  return (value) => next(value && exactText(value, "modify"));
}

/**
 * Decodes a value as UTF-8. Throws `NotText` for invalid bytes, because replacing them with U+FFFD would corrupt the
 * value when `update` writes it back.
 */
export function exactText(value: Bytes, name = "update"): string {
  const text = fromUtf8Strict(value);
  if (text !== undefined) return text;
  const why = "the present value is not UTF-8 text; use updateBytes for it";
  throw unchanged("refused", "NotText", name, why);
}
