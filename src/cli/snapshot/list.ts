import { toUtf8 } from "../../lib/bytes.ts";
import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { alignColumns, cellOf } from "../output/columns.ts";
import { jsonLine, roundedSize } from "../output/output.ts";
import { showBytes } from "../prompt/quoting.ts";
import { s3Flags, serviceOf, withStorage } from "./places.ts";

export const snapshotListCommand: Command = {
  name: "snapshot list",
  summary: "List the backups in a folder or in S3",
  usage: "<folder> | s3://BUCKET/PREFIX",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: s3Flags,
  details: [
    "Lists the files *.kvraft by cluster, the oldest first. It checks no content: kvraft snapshot inspect does that.",
    "A - stands for what is unknown: the file is no backup, or it is in S3 under a name that a person gave it.",
    "",
    "Exit status:",
    "  0  there are backups",
    "  1  there are none",
    "  2  the folder or the bucket cannot be read",
  ].join("\n"),
  examples: ["kvraft snapshot list backups", "kvraft snapshot list s3://bucket/kvraft -o json"],
  run: async (context, call) => {
    const [place] = call.positionals as [string];
    if (place === "") throw usageError('snapshot list found "", wanted a folder', snapshotListCommand);
    const { listBackups } = await import("../../backup/listing.ts");
    const backups = await withStorage(
      context,
      place,
      serviceOf(call, place, snapshotListCommand),
      async (storage) =>
        (await listBackups(storage, false)).map(({ name, bytes, origin }) => ({
          name,
          file: storage.addressOf(name),
          fileBytes: bytes,
          clusterId: origin?.clusterId,
          revision: origin?.revision,
          createdAt: origin && new Date(origin.timeMs).toISOString().replace(/\.\d+/, ""),
        })),
    );
    if (backups.length === 0) {
      if (call.settings.format !== "json") context.stderr.write("no backups\n");
      return exitStatus.negative;
    }
    const rows = backups.map(({ name, fileBytes, clusterId, revision, createdAt }) =>
      [createdAt, clusterId, revision, roundedSize(fileBytes), showBytes(toUtf8(name))].map(cellOf),
    );
    context.stdout.write(
      call.settings.format === "json"
        ? backups.map(jsonLine).join("")
        : alignColumns([["MADE", "CLUSTER", "REVISION", "SIZE", "NAME"], ...rows]),
    );
    return exitStatus.done;
  },
};
