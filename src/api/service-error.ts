import type { RefusalReason } from "../rpc/reply.ts";
import type { Status } from "../wire/result-status.ts";

/**
 * The failure of a call that a member serves. With the status CommitTimeout a write may have been applied, or may still be.
 * With any other status that write has changed nothing. With ErrStandby, asking again does not help.
 */
export class ServiceError extends Error {
  readonly status: Status;
  readonly reason: RefusalReason | undefined;

  /** The revision that a query or a compaction could not use. */
  readonly wantedRevision: number | undefined;

  constructor(status: Status, text: string, wantedRevision?: number, reason?: RefusalReason) {
    super(text);
    this.reason = reason;
    this.wantedRevision = wantedRevision;
    this.status = status;
  }
}

export class TooManyToSort extends ServiceError {
  constructor(sortedRowsMax: number) {
    super(
      "ErrTooMuch",
      `the range has too many keys or bytes to sort them (at most ${sortedRowsMax} keys); ` +
        "give a limit, or read in key order",
    );
  }
}
