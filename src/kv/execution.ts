import type { Bytes } from "../lib/bytes.ts";
import type { Lifetime } from "./key-record.ts";
import type { Result } from "./result.ts";

/** Gets each changed key of the store with its new value, or with undefined for a deleted key. */
export type OnChange = (key: Bytes, value: Bytes | undefined, lifetime: Lifetime) => void;

/** To read or write this many bytes takes as long as one step. So it counts as one more step. */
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
  /** Changes the state. Call this after the last step, when the clock of the state has the time of the command. */
  finish(changed: OnChange): Result;
  /** `finish` has taken about as long as this many steps. */
  readonly finishSteps: number;
  /** Ends the command before its last step. The state does not change, and the iterators of the store are closed. */
  abandon(): void;
}
