import type { CheckedBackup } from "../../backup/backup-reader.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { accessOf, storageFlags } from "./places.ts";
import { pointFlag, pointOf } from "./point-flag.ts";
import { withBackup } from "./with-backup.ts";

export const snapshotInspectCommand = defineCommand({
  name: "snapshot inspect",
  foreignNames: ["snapshot status", "snapshot verify"],
  summary: "Check a backup, and show what it contains",
  usage: "<file> | <directory> | s3://... | -",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [pointFlag, ...storageFlags],
  details: [
    "Reads the whole file, and compares the checksum of all keys and values. Changes nothing.",
    "Of a directory or a prefix in S3 it checks the latest state, as kvraft snapshot restore does.",
    "With -, it reads a backup from stdin. An encrypted one needs --backup-key.",
    "With --to it also checks the incremental backups up to that point in time, and shows the state then.",
    "",
    "Exit status:",
    "  0  the backup is intact",
    "  1  the file is corrupt, or is not a backup; or the point in time lies after a gap or a corrupt incremental backup",
    "  2  the file does not exist, has the format of another version, or its key is missing",
  ].join("\n"),
  examples: [
    "kvraft snapshot inspect monday.kvraft",
    "kvraft snapshot inspect -o json monday.kvraft",
    "kvraft snapshot inspect backups --to 10m",
  ],
  run: (context, call): Promise<number> => {
    const [path] = call.positionals as [string];
    if (path === "")
      throw usageError('snapshot inspect found "", wanted the name of a file', snapshotInspectCommand);
    const access = accessOf(context, call, path, snapshotInspectCommand);
    const point = pointOf(call, snapshotInspectCommand);
    return withBackup(context, { place: path, access, point }, async ({ checked, replayed }) => {
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine({ ...checked, point: replayed })
          : describe(checked, context.stdout.isTerminal),
      );
      return exitStatus.done;
    });
  },
});

function describe(
  {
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
  }: CheckedBackup,
  isTerminal: boolean,
): string {
  return [
    `cluster: ${clusterId}`,
    `state: revision ${revision}, entry ${index} of term ${term}, level ${level}`,
    `content: ${keysText(keys)}, ${bytes} bytes`,
    ...(leases === undefined ? [] : [`leases: ${leases}, keys with a time to live: ${expiringKeys}`]),
    version === "etcd" ? "made: by etcd" : `made: ${createdAt} by kvraft ${version}`,
    // Scripts match the piped text, so it stays as earlier releases print it.
    `checksum: ${checksum}, ${isTerminal ? "valid" : "whole"}`,
    "",
  ].join("\n");
}
