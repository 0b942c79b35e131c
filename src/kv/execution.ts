import type { Bytes } from "../lib/bytes.ts";
import type { Lifetime } from "./key-record.ts";
import type { Result } from "./result.ts";

/** A callback for each store key that a command changes. `value` is undefined if the key was deleted. */
export type OnChange = (key: Bytes, value: Bytes | undefined, lifetime: Lifetime) => void;

/**
 * Long commands measure their work in steps, to decide when to yield to the event loop. Visiting one key is one step, and so
 * is reading or writing this many bytes.
 */
export const stepBytes = 4096;

/**
 * A long command that is being applied, over one or several turns of the event loop. The state stays as it is until
 * `finish`. A step looks at one key of the store.
 */
export interface Execution {
  /** Runs one step. Returns whether that was the last one. */
  step(): boolean;
  /** How many bytes were read from the store so far. */
  readonly readBytes: number;
  /**
   * Writes the command's changes to the state. Before the call, run all steps and advance `State.clockMs` to the command's
   * timestamp.
   */
  finish(changed: OnChange): Result;
  /** How much work `finish` has done, in steps (one step is like visiting one key). Valid after `finish`. */
  readonly finishSteps: number;
  /** Cancels an unfinished command and closes its store iterators. The state does not change. */
  abandon(): void;
}
