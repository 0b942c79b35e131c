import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import type { Status } from "../wire/result-status.ts";

/**
 * The result of a command. It is the same on every replica. A session keeps the results of its commands, so that a repeated
 * command is not applied again and still gets its result.
 */
export interface Result {
  readonly status: Status;
  /** The database's revision after the command. */
  readonly revision: number;
  /**
   * The bytes that the command returns besides its status. Their format depends on the type of the command. Most commands
   * return none.
   */
  readonly payload: Bytes;
}

/** Builds a result with an empty payload. */
export function plainResult(status: Status, revision: number): Result {
  return { status, revision, payload: emptyBytes };
}
