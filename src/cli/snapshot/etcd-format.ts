import { dirname } from "node:path";
import type { Backup } from "../../backup/backup.ts";
import { runInSlices } from "../../env/in-slices.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import { usageError } from "../args.ts";
import type { Call, Context, Flag, Syntax } from "../context.ts";
import { untilInterrupted } from "../interruption.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";

export const forceExportFlag = {
  name: "force",
  summary: "with --format etcd: accept the loss of the empty key, or of all admins' passwords",
} as const satisfies Flag;

/** Whether the flags ask for etcd's format. Throws a UsageError. */
export function wantsEtcdFormat({ flags }: Call<"format" | "force">, command: Syntax): boolean {
  const format = flags.get("format") ?? "kvraft";
  if (format !== "kvraft" && format !== "etcd")
    throw usageError(`--format is ${JSON.stringify(format)}, must be kvraft or etcd`, command);
  if (format !== "etcd" && flags.has("force")) throw usageError("--force needs --format etcd", command);
  return format === "etcd";
}

/** Writes a snapshot of etcd. `backupIn` returns a backup to convert, which it may write into the given directory. */
export async function writeEtcdFormat(
  context: Context,
  call: Call<"force">,
  path: string,
  backupIn: (directory: string) => Promise<{ from: string; backup: Backup }>,
): Promise<Backup> {
  const { exportToEtcd } = await import("../../etcd-format/snapshot/export.ts");
  const { checkNewFile, publishBackup } = await import("../../env/tables/sqlite-backup.ts");
  const { BackupReader } = await import("../../backup/backup-reader.ts");
  checkNewFile(path);
  const line = new ProgressLine(context.stderr);
  const write = async (directory: string, signal: AbortSignal): Promise<Backup> => {
    const { from, backup } = await backupIn(directory);
    const to = `${directory}/snapshot`;
    using opened = new DisposableStack();
    using steps = exportToEtcd({
      from: opened.adopt(new BackupReader(from), (reader) => reader.close()),
      to,
      directory,
      nowMs: Date.now(),
      lastEvents: backup.lastEvents?.() ?? [],
      accepted: call.flags.has("force") ? ["empty key", "administrators"] : [],
      withHash: true,
    });
    const { warnings, ...counts } = await runInSlices(steps, (progress) => {
      signal.throwIfAborted();
      line.show(() => `converting: ${percentOf(progress)}`);
    }).finally(() => line.clear());
    publishBackup(to, path);
    for (const warning of warnings) context.stderr.write(`kvraft: warning: ${warning}\n`);
    return { ...backup, ...counts };
  };
  return inTemporaryDirectory(
    (directory) => untilInterrupted(context, (signal) => write(directory, signal)),
    "kvraft-export-",
    dirname(path),
  );
}
