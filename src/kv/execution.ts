import type { Bytes } from "../lib/bytes.ts";
import type { Lifetime } from "./key-record.ts";
import type { Result } from "./result.ts";

/** A callback for each store key that a command changes. `value` is undefined if the key was deleted. */
export type OnChange = (key: Bytes, value: Bytes | undefined, lifetime: Lifetime) => void;

/**
 * Converts bytes into steps, the unit of work after which long commands yield to the event loop. Reading or writing this
 * many bytes costs as much as visiting one key.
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
  /** Writes the command's changes to the state. Call after the last `step`, with `State.clockMs` already advanced. */
  finish(changed: OnChange): Result;
  /** How much work `finish` has done, in steps (one step is like visiting one key). Valid after `finish`. */
  readonly finishSteps: number;
  /** Cancels an unfinished command and closes its store iterators. The state does not change. */
  abandon(): void;
}
