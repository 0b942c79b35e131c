import { KvraftError } from "../../lib/error.ts";
import { hasScheme } from "../../lib/s3-address.ts";
import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { forceExportFlag, wantsEtcdFormat, writeEtcdFormat } from "./etcd-format.ts";
import { withBackup } from "./inspect.ts";
import { s3Flags, serviceOf } from "./places.ts";
import { tellSaved } from "./save.ts";

export const snapshotConvertCommand: Command = {
  name: "snapshot convert",
  summary: "Turn a backup into a snapshot of etcd",
  usage: "(<file> | <folder> | s3://...) <new-file>",
  argumentsMin: 2,
  argumentsMax: 2,
  flags: [
    { name: "format", value: "NAME", summary: "the format of the new file: etcd" },
    forceExportFlag,
    ...s3Flags,
  ],
  details: [
    "etcdutl snapshot restore takes the new file, for etcd 3.5 or later. It has the keys with their revisions, versions",
    "and leases, and the users and roles. A key's time to live becomes a lease. Only passwords hashed by bcrypt survive.",
    "",
    "Exit status:",
    "  0  the snapshot is complete",
    "  1  the backup is damaged",
    "  2  the new file already exists, or the conversion needs --force",
  ].join("\n"),
  examples: ["kvraft snapshot convert monday.kvraft etcd.db --format etcd"],
  run: async (context, call) => {
    const [place, path] = call.positionals as [string, string];
    if (!wantsEtcdFormat(call, snapshotConvertCommand))
      throw usageError("snapshot convert needs --format etcd", snapshotConvertCommand);
    if (place === "" || path === "" || path === "-" || hasScheme(path))
      throw usageError(
        "snapshot convert wanted a backup, and the name of a new local file",
        snapshotConvertCommand,
      );
    (await import("../../env/tables/sqlite-backup.ts")).checkNewFile(path);
    const service = serviceOf(call, place, snapshotConvertCommand);
    return withBackup(context, place, service, async (_, { checksum: _checksum, ...backup }, from) => {
      if (backup.version === "etcd")
        throw new KvraftError(
          "FORMAT",
          `Cannot convert "${place}": it is a snapshot of etcd already; use it as it is`,
        );
      tellSaved(
        context,
        call,
        path,
        await writeEtcdFormat(context, call, path, async () => ({ from, backup })),
      );
      return exitStatus.done;
    });
  },
};
