import type { CheckedBackup } from "../../backup/backup-reader.ts";
import { KvraftError } from "../../lib/error.ts";
import type { S3Service } from "../../lib/s3-address.ts";
import { usageError } from "../args.ts";
import type { Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellError } from "../output/messages.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine, percentOf, runInTurns } from "../output/progress-line.ts";
import type { OpenBackup } from "./open-backup.ts";
import { s3Flags, serviceOf, withBackupFile } from "./places.ts";

export const snapshotInspectCommand: Command = {
  name: "snapshot inspect",
  summary: "Check a backup, and show what it contains",
  usage: "<file> | <folder> | s3://...",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: s3Flags,
  details: [
    "Reads the whole file, and compares the checksum of all keys and values. Changes nothing.",
    "Of a folder or a prefix in S3 it takes the newest backup, as kvraft snapshot restore does.",
    "",
    "Exit status:",
    "  0  the backup is whole",
    "  1  the file is damaged, or is not a backup",
    "  2  the file does not exist, or has the format of another version",
  ].join("\n"),
  examples: ["kvraft snapshot inspect monday.kvraft", "kvraft snapshot inspect -o json monday.kvraft"],
  run: (context, call) => {
    const [path] = call.positionals as [string];
    if (path === "")
      throw usageError('snapshot inspect found "", wanted the name of a file', snapshotInspectCommand);
    return withBackup(context, path, serviceOf(call, path, snapshotInspectCommand), async (_, checked) => {
      context.stdout.write(call.settings.format === "json" ? jsonLine(checked) : describe(checked));
      return exitStatus.done;
    });
  },
};

/**
 * Verifies the whole backup at `place`. If it is intact, calls `run`. If it is damaged, prints the problem to stderr and
 * returns exit status 1.
 */
export function withBackup(
  context: Context,
  place: string,
  service: S3Service,
  run: (reader: OpenBackup, checked: CheckedBackup, path: string) => Promise<number>,
): Promise<number> {
  return withBackupFile(context, place, service, (path, shown) => withCheckedFile(context, path, shown, run));
}

async function withCheckedFile(
  context: Context,
  path: string,
  shown: string,
  run: (reader: OpenBackup, checked: CheckedBackup, path: string) => Promise<number>,
): Promise<number> {
  const { openBackup } = await import("./open-backup.ts");
  let reader: OpenBackup | undefined;
  let checked: CheckedBackup;
  const line = new ProgressLine(context.stderr);
  try {
    try {
      reader = await openBackup(path);
      checked = await runInTurns(reader.check(), (progress) =>
        line.show(() => `checking: ${percentOf(progress)}`),
      );
    } catch (error) {
      if (!(error instanceof KvraftError) || error.code !== "CORRUPTION") throw error;
      line.clear();
      tellError(
        context,
        new KvraftError(
          error.code,
          error.message.replaceAll(path, () => shown),
        ),
      );
      return exitStatus.negative;
    }
    line.clear();
    return await run(reader, checked, path);
  } finally {
    line.clear();
    reader?.close();
  }
}

function describe({
  clusterId,
  index,
  term,
  level,
  revision,
  keys,
  bytes,
  leases,
  expiringKeys,
  createdAt,
  version,
  checksum,
}: CheckedBackup): string {
  return [
    `cluster: ${clusterId}`,
    `state: revision ${revision}, entry ${index} of term ${term}, level ${level}`,
    `content: ${keysText(keys)}, ${bytes} bytes`,
    ...(leases === undefined ? [] : [`leases: ${leases}, keys with a time to live: ${expiringKeys}`]),
    version === "etcd" ? "made: by etcd" : `made: ${createdAt} by kvraft ${version}`,
    `checksum: ${checksum}, whole`,
    "",
  ].join("\n");
}
