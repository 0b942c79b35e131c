import type { Bytes } from "../lib/bytes.ts";
import type { Lifetime } from "../wire/key-record.ts";
import type { Result } from "./result.ts";

/** A callback for each store key that a command changes. `value` is undefined if the key was deleted. */
export type OnChange = (key: Bytes, value: Bytes | undefined, lifetime: Lifetime) => void;

/**
 * Reading or writing this many bytes counts as one step of work, the same as visiting one key. Long commands count their
 * steps to decide when to yield to the event loop.
 */
export const stepBytes = 4096;

/** Work that yields about once for each key, so that its caller can pause it. */
export type Steps<Outcome> = Generator<undefined, Outcome, undefined>;

/** A command that writes more keys than this does so over several iterations of the event loop. See `Execution.isLarge`. */
export const writtenAtOnceMax = 8192;
/** The same holds for `deletedBytes` of keys, which the memtable gets up to three times. The simulator lowers both. */
export const atOnceLimits = { keys: writtenAtOnceMax, deletedBytes: 2 * 1024 * 1024 };

export function isLargeWrite(keys: number, deletedBytes: number): boolean {
  return keys > atOnceLimits.keys || deletedBytes > atOnceLimits.deletedBytes;
}

/**
 * Applies a long-running command in steps, over one or several iterations of the event loop. Each step looks at one key of
 * the store. Only `finish` changes the replicated state.
 */
export interface Execution {
  /** Runs one step. Returns whether that was the last one. */
  step(): boolean;
  /** How many bytes were read from the store so far. Other work that makes a step long counts as such bytes. */
  readonly readBytes: number;
  /** Whether `finish` may delete so many keys that it must pause. Read this after the last step. */
  readonly isLarge: boolean;
  /**
   * Writes the command's changes to the state. The caller must first call `step` until it returns true, and advance
   * `State.clockMs` to the command's timestamp.
   */
  finish(changed: OnChange): Steps<Result>;
  /** How much work `finish` has done, in steps. One step is the work of visiting one key. Read this only after `finish`. */
  readonly finishSteps: number;
  /** Cancels a command before its `finish`, and closes its store iterators. The state does not change. */
  abandon(): void;
}
