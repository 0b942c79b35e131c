import { clusterKeyOf } from "../../backup/backup-name.ts";
import { type ForkSide, forkSidesOf } from "../../backup/chain/forks.ts";
import { type Stretch, stretchesOf } from "../../backup/chain/spans.ts";
import type { ListedBackup } from "../../backup/listing.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { roundedSize, withoutControls } from "../../lib/text.ts";
import { defineCommand, usageError } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { alignColumns, cellOf } from "../output/columns.ts";
import { jsonLine } from "../output/output.ts";
import { showBytes } from "../output/quoting.ts";
import { accessOf, storageFlags, withStorage } from "./places.ts";

export const snapshotListCommand = defineCommand({
  name: "snapshot list",
  summary: "List the backups in a directory or in S3",
  usage: "<directory> | s3://BUCKET/PREFIX",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: storageFlags,
  details: [
    "Lists the files *.kvraft by cluster, the oldest first. It checks no content: kvraft snapshot inspect does that.",
    "A - stands for what is unknown: the file is no backup, or it is in S3 under a name that a person gave it.",
    "",
    "With backup.continuous, a second table has the spans that point-in-time recovery covers, and the gaps between them.",
    'In JSON, each line is a backup, and the last one of a cluster has them as "changes".',
    "",
    "If a copy of a cluster has saved to the same storage, a third table has the last file of each side of that fork. In",
    'JSON, the last backup of each side\'s cluster has them as "forks". Encrypted files show this only with --backup-key.',
    "",
    "Exit status:",
    "  0  there are backups",
    "  1  there are none",
    "  2  the directory or the bucket cannot be read",
  ].join("\n"),
  examples: ["kvraft snapshot list backups", "kvraft snapshot list s3://bucket/kvraft -o json"],
  run: async (context, call): Promise<number> => {
    const [place] = call.positionals as [string];
    if (place === "") throw usageError('snapshot list found "", wanted a directory', snapshotListCommand);
    const { listBackups } = await import("../../backup/listing.ts");
    const { Lineage } = await import("../../backup/chain/lineage.ts");
    return withStorage(
      context,
      place,
      accessOf(context, call, place, snapshotListCommand),
      async (storage) => {
        const { backups, chains } = await listBackups(storage, false);
        const files = backups.map((backup) => fileOf(backup, storage.addressOf(backup.name)));
        const spans = stretchesOf(chains).map(spanOf);
        const lineage = new Lineage(storage);
        const forks = (await forkSidesOf(chains, lineage)).map(forkOf);
        const last = chains.at(-1)?.name;
        if (
          last !== undefined &&
          (await lineage.heads.read(last).catch(() => undefined))?.errorKind === "no key"
        )
          context.stderr.write(
            "the backups are encrypted, so forks show only with their key: add --backup-key\n",
          );
        if (call.settings.format === "json")
          context.stdout.write(withChanges(files, spans, forks).map(jsonLine).join(""));
        else {
          context.stdout.write(
            [fileTable(files), spanTable(spans), forkTable(forks)].filter(Boolean).join("\n"),
          );
          if (files.length === 0)
            context.stderr.write(`no backups${context.stderr.isTerminal ? " named *.kvraft" : ""}\n`);
        }
        return files.length === 0 ? exitStatus.negative : exitStatus.done;
      },
    );
  },
});

function fileOf({ name, bytes, origin }: ListedBackup, file: string) {
  const { clusterId, incarnation, revision } = origin ?? {};
  const createdAt = origin && new Date(origin.timeMs).toISOString().replace(/\.\d+/, "");
  return { name, file, fileBytes: bytes, clusterId, revision, createdAt, incarnation };
}

function spanOf({ from, to, ...rest }: Stretch) {
  const [fromTime, toTime] = [from, to].map(({ timeMs }) => new Date(timeMs).toISOString());
  return { ...rest, fromTime, toTime, fromRevision: from.revision, toRevision: to.revision };
}

function forkOf({ timeMs, ...rest }: ForkSide) {
  return { ...rest, time: new Date(timeMs).toISOString() };
}

/** Attaches the spans and forks of continuous backups to the rows of `files`. Scripts expect one line for each backup. */
function withChanges(
  files: readonly ReturnType<typeof fileOf>[],
  spans: readonly ReturnType<typeof spanOf>[],
  forks: readonly ReturnType<typeof forkOf>[],
) {
  const forksByCluster = Map.groupBy(forks, ({ cluster }) => cluster);
  const byCluster = Map.groupBy(spans, clusterKeyOf);
  const keys = files.map(({ clusterId = "", incarnation }) => clusterKeyOf({ clusterId, incarnation }));
  return files.map((file, at) => ({
    ...file,
    changes: keys[at] === keys[at + 1] ? undefined : byCluster.get(keys[at]!),
    forks: keys[at] === keys[at + 1] ? undefined : forksByCluster.get(keys[at]!),
  }));
}

function fileTable(files: readonly ReturnType<typeof fileOf>[]): string {
  const rows = files.map(({ name, fileBytes, clusterId, revision, createdAt }) =>
    [createdAt, clusterId, revision, roundedSize(fileBytes), showBytes(toUtf8(name))].map(cellOf),
  );
  return rows.length === 0 ? "" : alignColumns([["MADE", "CLUSTER", "REVISION", "SIZE", "NAME"], ...rows]);
}

function spanTable(spans: readonly ReturnType<typeof spanOf>[]): string {
  const rows = spans.map((span) =>
    [
      span.kind,
      span.fromTime,
      span.toTime,
      `${span.fromRevision} to ${span.toRevision}`,
      clusterKeyOf(span),
    ].map(cellOf),
  );
  return rows.length === 0 ? "" : alignColumns([["CHANGES", "FROM", "TO", "REVISIONS", "CLUSTER"], ...rows]);
}

function forkTable(forks: readonly ReturnType<typeof forkOf>[]): string {
  const rows = forks.map(({ cluster, parent, host, time, revision, name }) =>
    [
      cluster,
      parent && withoutControls(parent),
      host && withoutControls(host),
      time,
      revision,
      showBytes(toUtf8(name)),
    ].map(cellOf),
  );
  const head = ["FORK", "FORKED FROM", "SAVED BY", "UNTIL", "REVISION", "LAST FILE"];
  return rows.length === 0 ? "" : alignColumns([head, ...rows]);
}
