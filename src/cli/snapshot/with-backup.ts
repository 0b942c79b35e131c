import type { CheckedBackup } from "../../backup/backup-reader.ts";
import type { RestorePoint } from "../../backup/chain/point.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { tellError } from "../output/messages.ts";
import type { OpenBackup } from "./open-backup.ts";
import { type StorageAccess, withBackupFile } from "./places.ts";
import type { ReplayReport } from "./replay-to-point.ts";
import { showSteps } from "./show-steps.ts";
import { receiveThroughFile } from "./through-file.ts";

export interface WantedBackup {
  /** A file, a directory, an `s3://` address, or `-` for stdin. */
  readonly place: string;
  readonly access: StorageAccess;
  /** Without a point, a file means itself, and a directory or a prefix means its latest state. */
  readonly point: RestorePoint | undefined;
  /** Whether a directory or a prefix needs a point if keys have changed after its last full backup. */
  readonly isForRollback?: boolean;
  /** Where the backup of `point` is made. The default is the temporary directory of the system. */
  readonly room?: string;
  /** Whether the backup of `point` needs its `lastEvents`. */
  readonly keepsLastEvents?: boolean;
}

interface FoundBackup {
  readonly reader: OpenBackup;
  readonly checked: CheckedBackup;
  readonly path: string;
  /** Present if the backup was made from a chain. `path` is then a temporary file. */
  readonly replayed?: ReplayReport;
}

type Use = (found: FoundBackup) => Promise<number>;

/** Verifies the whole backup, and calls `use`. If it is corrupt, prints the problem and returns exit status 1. */
export async function withBackup(context: Context, wanted: WantedBackup, use: Use): Promise<number> {
  if (wanted.point !== undefined || wanted.place === "-") return withChosenBackup(context, wanted, use);
  const { withDefaultPoint } = await import("./default-point.ts");
  return withDefaultPoint(context, wanted).then(
    (chosen) => withChosenBackup(context, chosen, use),
    (error: unknown) => tellCorruption(context, error, (message) => message),
  );
}

function withChosenBackup(
  context: Context,
  { place, access, point, room, keepsLastEvents = false }: WantedBackup,
  use: Use,
): Promise<number> {
  if (place === "-") {
    if (point !== undefined)
      throw new KvraftError(
        "USAGE",
        "--to needs the incremental backups next to the full one; name a directory or a prefix, and not -",
      );
    return receiveThroughFile(context, (path) => withFullBackup(context, path, access, use, place));
  }
  if (point === undefined) return withFullBackup(context, place, access, use);
  const useReplayed = async (directory: string, signal: AbortSignal): Promise<number> => {
    const { replayToPoint } = await import("./replay-to-point.ts");
    return replayToPoint(context, { place, access, point, directory, signal, keepsLastEvents }).then(
      ({ path, backup, report }) =>
        withCheckedFile(context, path, path, (found) => {
          signal.throwIfAborted();
          return use({ ...found, checked: { ...backup, ...found.checked }, replayed: report });
        }),
      (error: unknown) => tellCorruption(context, error, (message) => message),
    );
  };
  return inTemporaryDirectory(
    (directory) => untilInterrupted(context, (signal) => useReplayed(directory, signal)),
    "kvraft-fold-",
    room,
  );
}

async function withFullBackup(
  context: Context,
  place: string,
  access: StorageAccess,
  use: Use,
  shownAs?: string,
): Promise<number> {
  let isOpen = false;
  try {
    return await withBackupFile(context, place, access, (path, shown) => {
      isOpen = true;
      return withCheckedFile(context, path, shownAs ?? shown, use);
    });
  } catch (error) {
    // A changed byte of an encrypted file shows before there is a file to check.
    if (isOpen) throw error;
    return tellCorruption(context, error, (message) => message.replaceAll(place, () => shownAs ?? place));
  }
}

async function withCheckedFile(context: Context, path: string, shown: string, use: Use): Promise<number> {
  const { openBackup } = await import("./open-backup.ts");
  let reader: OpenBackup | undefined;
  let checked: CheckedBackup;
  try {
    try {
      reader = await openBackup(path);
      checked = await showSteps(context, "checking", reader.check());
    } catch (error) {
      return tellCorruption(context, error, (message) => message.replaceAll(path, () => shown));
    }
    return await use({ reader, checked, path });
  } finally {
    reader?.close();
  }
}

/** Throws any other error than CORRUPTION again. */
function tellCorruption(context: Context, error: unknown, reword: (message: string) => string): number {
  if (!(error instanceof KvraftError) || error.code !== "CORRUPTION") throw error;
  tellError(context, new KvraftError(error.code, reword(error.message)));
  return exitStatus.negative;
}
