import { Scope } from "../env/tasks/scope.ts";
import type { IdempotencyStamp, SessionStamp } from "../wire/command-head.ts";
import type { GivenBytes } from "./arguments/given-bytes.ts";
import type { GivenLifetime } from "./arguments/given-lifetime.ts";
import type { CounterBounds } from "./arguments/given-numbers.ts";
import { checkTimeout, shown } from "./arguments/given-options.ts";
import type { ModifiedLifetime } from "./arguments/modified-lifetime.ts";
import { KVError, unchanged, withCaller } from "./kv-error.ts";
import type { DelayWarning } from "./watch/delay-warning.ts";

/**
 * The option with which the HTTP port gives an idempotency key to a call that is a single write.
 *
 * @internal
 */
export const idempotencyOption: unique symbol = Symbol("idempotency");

/**
 * The option with which the HTTP port gives its own client's session to a call that is a single write.
 *
 * @internal
 */
export const sessionOption: unique symbol = Symbol("session");

/**
 * The option with which a call that has read first gives its write the position that it has reserved in the queue.
 *
 * @internal
 */
export const reservedOption: unique symbol = Symbol("reserved");

/** Options of a single call. */
export interface CallOptions {
  /** @internal */
  readonly [idempotencyOption]?: IdempotencyStamp | undefined;
  /** @internal */
  readonly [sessionOption]?: SessionStamp | undefined;
  /** @internal */
  readonly [reservedOption]?: object | undefined;
  /** The time limit of the call, in ms. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number;
  /**
   * Ends the call at once when the application aborts this signal. The call then rejects with a KVError with the code
   * `Aborted`. The outcome is `unknown` when a write was sent already, because the servers may still apply the write.
   */
  readonly signal?: AbortSignal;
}

/**
 * Identifies a lock for the write option `whileHeld`. The command `kvraft lock` passes both fields to its child process, in
 * the environment variables KVRAFT_KEY and KVRAFT_FENCE.
 */
export interface HeldLock {
  readonly key: GivenBytes;
  readonly fence: number;
}

/** Options of a call that changes keys. */
export interface WriteOptions extends CallOptions {
  /**
   * The servers apply the write only while this lock is held. Otherwise nothing is changed, and the call rejects with
   * the code `LockLost`.
   */
  readonly whileHeld?: HeldLock | undefined;
}

/** Options of a call that sets the value of a key. */
export interface PutOptions extends WriteOptions, GivenLifetime {}

/** Options of `increment`. */
export interface IncrementOptions extends PutOptions, CounterBounds {}

/** Options of `tx.increment`. */
export interface CounterOptions extends CounterBounds {
  /** The TTL of the key in ms, unless it has a TTL or a lease already. */
  readonly ttlMs?: number | undefined;
}

/** Options of `modify` and `update`. */
export interface ModifyOptions extends WriteOptions, ModifiedLifetime {}

/** Options of `rename`. */
export interface RenameOptions extends Omit<ModifyOptions, "ttlMsIfNew"> {
  readonly overwrite?: boolean;
}

/** The options of a call. `timeoutMs` is the time that the call has left. */
export interface TimedOptions extends CallOptions {
  readonly timeoutMs: number;
}

/** What a call needs of its client in order to wait: its lifetime, and its default time limit in ms. */
export interface CallContext {
  readonly scope: Scope;
  readonly timeoutMs: number;
  readonly search: { readonly isClusterReplaced: boolean; readonly tlsProblems: readonly string[] };
  readonly delayWarning: DelayWarning;
  /** @internal */
  readonly writes: { reserve(): object; release(reserved: object): void };
}

/** Returns the time limit of a call, in ms. Throws TypeError when `timeoutMs` is not a number above 0. */
export function timeoutOf({ timeoutMs }: CallOptions, defaultMs: number): number {
  return timeoutMs === undefined ? defaultMs : checkTimeout(timeoutMs);
}

/**
 * Makes a promise that `signal` can abort. `begin` starts the work, like the executor of a Promise. It must return a cancel
 * function, which stops the work and rejects the promise. `name` describes the call in error messages.
 */
export function abortable<T>(
  signal: AbortSignal | undefined,
  name: string,
  begin: (resolve: (value: T | Promise<never>) => void, reject: (error: unknown) => void) => () => void,
): Promise<T> {
  return new Promise((resolve) => {
    const reject = (error: unknown): void => resolve(failedCall(error));
    if (signal === undefined) {
      begin(resolve, reject);
      return;
    }
    if (signal.aborted)
      return reject(new KVError("not-done", "Aborted", `Cannot ${name}: the call was aborted`));
    if (typeof signal.addEventListener !== "function")
      throw new TypeError(
        `Cannot use ${shown(signal)} as signal: expected an AbortSignal, such as controller.signal`,
      );
    let abort: (() => void) | undefined;
    let isSettled = false;
    const settled = () => {
      isSettled = true;
      if (abort !== undefined) signal.removeEventListener("abort", abort);
    };
    abort = begin(
      (value) => {
        settled();
        resolve(value);
      },
      (error) => {
        settled();
        reject(error);
      },
    );
    // `begin` may have resolved or rejected the promise already. Then there is nothing to abort.
    if (!isSettled) signal.addEventListener("abort", abort, { once: true });
  });
}

/**
 * Makes a call wait for something that is no request, such as a function of the program. Settles as `work` does, unless the
 * signal, the time limit or the end of `client` comes first. `late` is the reason in the error of the time limit.
 */
export function abandonable<T>(
  client: Scope,
  name: string,
  work: Promise<T>,
  { signal, timeoutMs }: TimedOptions,
  late: string,
): Promise<T> {
  // An aborted signal skips all below.
  work.catch(() => {});
  return abortable(signal, name, (resolve, reject) => {
    const wait = new Scope(client.clock);
    const giveUp = (code: string, why: string): void => {
      reject(unchanged("not-done", code, name, why));
      wait.close();
    };
    wait.onClose(client.onClose(() => giveUp("Closed", "the client was closed")).cancel);
    if (timeoutMs !== Number.POSITIVE_INFINITY) wait.after(timeoutMs, () => giveUp("Deadline", late));
    void work.then(resolve, reject).then(() => wait.close());
    return () => giveUp("Aborted", "the call was aborted");
  });
}

/**
 * Returns the promise with which a call that has failed is resolved. If the call has settled already, nothing follows this
 * promise, and its rejection goes unnoticed: work may fail after its call was abandoned.
 *
 * An error is made in a timer or a socket's callback, whose stack lacks the caller. Taking a stack at each call would slow
 * down those that succeed. But once the call's promise follows this one, V8 finds the functions that await it.
 */
export function failedCall(error: unknown): Promise<never> {
  const fail = async (): Promise<never> => {
    // The promises are linked by a microtask that is queued after the first of these.
    await undefined;
    await undefined;
    withCaller(error);
    // Only now, because V8 does not follow a promise that has two handlers.
    failed.catch(() => {});
    throw error;
  };
  const failed = fail();
  return failed;
}
