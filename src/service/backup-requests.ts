/** Lets any member take a request for an automatic full backup. The request reaches the backup member in the record. */
import { SharedRecord, withRequest } from "../backup/schedule/backup-record.ts";
import { clusterLogin } from "../wire/users/login.ts";
import type { AsyncCaller } from "./attempts.ts";
import type { MemberServices } from "./services.ts";

/** Requests a backup if `isNew`. Resolves with the name of the last full backup, or with "" while one is requested. */
export async function requestedBackupOf(
  { db, changes }: Pick<MemberServices, "db" | "changes">,
  { source, timeoutMs, isGone }: AsyncCaller,
  isNew: boolean,
): Promise<string> {
  const server = { source, timeoutMs, isGone, login: clusterLogin };
  const record = new SharedRecord({
    source: () => changes,
    catchUp: () => db.catchUp(server, "own cluster").then(() => true),
    commit: (...change) => db.replaceBackupRecord(server, ...change),
  });
  await (isNew ? record.update(withRequest) : record.catchUp());
  const { requestedAfter, last } = record.value;
  return requestedAfter === undefined ? (last?.name ?? "") : "";
}
