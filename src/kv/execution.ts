import type { Bytes } from "../lib/bytes.ts";
import type { Lifetime } from "./key-record.ts";
import type { Result } from "./result.ts";

/** A callback for each store key that a command changes. `value` is undefined if the key was deleted. */
export type OnChange = (key: Bytes, value: Bytes | undefined, lifetime: Lifetime) => void;

/** Long commands measure their work in steps (see `Execution`). Reading or writing this many bytes costs one extra step. */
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
  /** The estimated cost of `finish`, as a number of `step` calls. Read it after `finish`. */
  readonly finishSteps: number;
  /** Cancels an unfinished command and closes its store iterators. The state does not change. */
  abandon(): void;
}
