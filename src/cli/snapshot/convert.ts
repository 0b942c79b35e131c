import { dirname } from "node:path";
import { hasScheme } from "../../address/s3-address.ts";
import { KvraftError } from "../../lib/error.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { forceExportFlag, wantsEtcdFormat, writeEtcdFormat } from "./etcd-format.ts";
import { accessOf, storageFlags } from "./places.ts";
import { pointFlag, pointOf } from "./point-flag.ts";
import { tellRestoredAccess } from "./restored-access.ts";
import { tellSaved } from "./save.ts";
import { withBackup } from "./with-backup.ts";

export const snapshotConvertCommand = defineCommand({
  name: "snapshot convert",
  summary: "Turn a backup into a snapshot of etcd, or a point in time into a backup",
  usage: "(<file> | <directory> | s3://... | -) <new-file>",
  argumentsMin: 2,
  argumentsMax: 2,
  flags: [
    {
      name: "format",
      value: "NAME",
      summary: "the format of the new file: etcd, or with --to also kvraft (the default)",
    },
    pointFlag,
    forceExportFlag,
    ...storageFlags,
  ],
  details: [
    "With --to, the new file has that point in time of a continuous backup. Without it, a directory or a prefix means its",
    "latest state. See kvraft snapshot restore --help.",
    "The new file is never encrypted: --backup-key only opens the old ones.",
    "",
    "etcdutl snapshot restore takes etcd's format, for etcd 3.5 or later. It has the keys with their revisions, versions",
    "and leases, and the users and roles. A key's TTL becomes a lease. Only passwords hashed by bcrypt survive.",
    "",
    "Exit status:",
    "  0  the snapshot is complete",
    "  1  the backup is corrupt, or the point in time lies after a gap or a corrupt incremental backup",
    "  2  the new file already exists, or the conversion needs --force",
  ].join("\n"),
  examples: [
    "kvraft snapshot convert monday.kvraft etcd.db --format etcd",
    "kvraft snapshot convert backups before.kvraft --to 10m",
  ],
  run: async (context, call): Promise<number> => {
    const [place, path] = call.positionals as [string, string];
    const isForEtcd = wantsEtcdFormat(call, snapshotConvertCommand);
    const point = pointOf(call, snapshotConvertCommand);
    if (!isForEtcd && point === undefined)
      throw usageError("snapshot convert needs --format etcd, or --to", snapshotConvertCommand);
    if (place === "" || path === "" || path === "-" || hasScheme(path))
      throw usageError(
        "snapshot convert wanted a backup, and the name of a new local file",
        snapshotConvertCommand,
      );
    const { checkNewFile, publishBackup } = await import("../../env/tables/sqlite-backup.ts");
    checkNewFile(path);
    const access = accessOf(context, call, place, snapshotConvertCommand);
    return withBackup(
      context,
      { place, access, point, room: dirname(path), keepsLastEvents: true },
      async ({ reader, checked, path: from, replayed }) => {
        const { checksum: _checksum, ...backup } = checked;
        if (backup.version === "etcd")
          throw new KvraftError(
            "FORMAT",
            `Cannot convert "${place}": it is a snapshot of etcd already; use it as it is`,
          );
        // etcdutl, which restores the new file, says nothing of the users.
        if (isForEtcd && replayed !== undefined) tellRestoredAccess(context, reader.accounts());
        if (!isForEtcd) publishBackup(from, path);
        tellSaved(
          context,
          call,
          path,
          isForEtcd ? await writeEtcdFormat(context, call, path, async () => ({ from, backup })) : backup,
        );
        return exitStatus.done;
      },
    );
  },
});
