import { hasCode } from "../../client/kv-error.ts";

/** If `work` fails with `ErrCompacted`, adds to the error that a backup may still have the older keys. */
export function namingBackups<Result>(work: Promise<Result>): Promise<Result> {
  return work.catch((error: unknown) => {
    if (hasCode(error, "ErrCompacted"))
      (error as Error).message +=
        "; kvraft rollback --prefix P --backup SOURCE --to POINT takes older keys from a backup, whoever changed them";
    throw error;
  });
}
