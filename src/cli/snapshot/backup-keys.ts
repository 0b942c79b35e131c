/** Reads the keys of a backup, for `rollback --backup` and `export --backup`. */
import type { Backup } from "../../backup/backup.ts";
import type { BackupRow } from "../../env/tables/sqlite-backup.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { usageError } from "../args.ts";
import type { Call, Context, Flag, Syntax } from "../context.ts";
import { endOf } from "../interruption.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import type { OpenBackup } from "./open-backup.ts";
import { accessOf, type StorageFlagName, storageFlags } from "./places.ts";
import { pointOf } from "./point-flag.ts";
import { type WantedBackup, withBackup } from "./with-backup.ts";

export const backupFlags = [
  {
    name: "backup",
    value: "SOURCE",
    summary: "take the keys from this backup: a file, a directory or an s3:// address",
  },
  ...storageFlags,
] as const satisfies readonly Flag[];

/** Yield to the event loop this often, in ms. The backup is read synchronously, which would block signals and replies. */
const sliceMs = 20;

/** Returns undefined without --backup. Throws a UsageError. */
export function wantedBackupOf(
  context: Context,
  call: Call<"backup" | "to" | StorageFlagName>,
  command: Syntax,
): WantedBackup | undefined {
  const place = call.flags.get("backup")?.toString();
  const useless = storageFlags.find(({ name }) => call.flags.has(name));
  if (place === undefined && useless !== undefined)
    throw usageError(`--${useless.name} is for --backup`, command);
  if (place === "")
    throw usageError("--backup is empty, must be a file, a directory or an s3:// address", command);
  if (place === undefined) return undefined;
  return { place, access: accessOf(context, call, place, command), point: pointOf(call, command) };
}

/** Checks the whole backup, and calls `use`. Each loop over `records` reads the file again, so memory stays small. */
export async function withBackupKeys(
  context: Context,
  wanted: WantedBackup,
  range: KeyRange,
  use: (backup: Backup, records: AsyncIterable<BackupRow, undefined>) => Promise<number>,
): Promise<number> {
  const ended = new AbortController();
  let using: Promise<number> | undefined;
  try {
    return await withBackup(context, wanted, ({ reader, checked }) => {
      using = use(checked, {
        [Symbol.asyncIterator]: () => recordsIn(context, reader, checked, range, ended.signal),
      });
      return using;
    });
  } finally {
    // After Ctrl-C, the callback `use` may still be running. Stop it, and give its last write time to finish.
    ended.abort();
    await endOf(using);
  }
}

async function* recordsIn(
  { stderr }: Context,
  reader: OpenBackup,
  { keys: total }: Backup,
  { start, end }: KeyRange,
  signal: AbortSignal,
): AsyncGenerator<BackupRow, undefined> {
  const progress = new ProgressLine(stderr);
  let [done, sliceEndsMs] = [0, 0];
  try {
    for (const row of reader.rows()) {
      if ("storeKey" in row) continue;
      if (end !== undefined && compareBytes(row.key, end) >= 0) return;
      const isWanted = compareBytes(row.key, start) >= 0;
      done++;
      if (performance.now() >= sliceEndsMs) {
        await new Promise((resume) => setImmediate(resume));
        if (!isWanted) progress.show(() => `searching the backup: ${percentOf({ done, total })}`);
        sliceEndsMs = performance.now() + sliceMs;
      }
      signal.throwIfAborted();
      if (!isWanted) continue;
      progress.clear();
      yield row;
    }
  } finally {
    progress.clear();
  }
}
