import { hasCode } from "../../client/kv-error.ts";

/** Adds the way out to the error for a moment that the history has lost. */
export function namingBackups<Result>(work: Promise<Result>): Promise<Result> {
  return work.catch((error: unknown) => {
    if (hasCode(error, "ErrCompacted"))
      (error as Error).message +=
        "; kvraft rollback --prefix P --backup SOURCE --to MOMENT takes older keys from a backup";
    throw error;
  });
}
