import type { ServerConfig } from "../../config/config.ts";
import type { RestoreOptions } from "../../offline/restore.ts";
import { checkWorkingDirectory } from "../../offline/working-directory.ts";
import { defineCommand } from "../args.ts";
import type { Context } from "../context.ts";
import { directoryFlag } from "../directory-flag.ts";
import { exitStatus } from "../exit-status.ts";
import { tellWarning } from "../output/messages.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { checkSource, readServerConfig } from "../server/server-file.ts";
import { accessOf, storageFlags } from "./places.ts";
import { pointFlag, pointOf } from "./point-flag.ts";
import { tellRestoredAccess } from "./restored-access.ts";
import { withBackup } from "./with-backup.ts";

export const snapshotRestoreCommand = defineCommand({
  name: "snapshot restore",
  foreignNames: ["restore"],
  summary: "Make a data directory for a server of a new cluster from a backup",
  usage: "(<file> | <directory> | s3://... | -) [config.yml]",
  argumentsMin: 1,
  argumentsMax: 2,
  flags: [
    {
      name: "data-dir",
      value: "DIR",
      summary: "the data directory to make (default: dataDir in the configuration)",
    },
    {
      name: "token",
      value: "TEXT",
      summary: "not needed: each restore makes a cluster with a new id",
      mayBeEmpty: true,
    },
    pointFlag,
    ...storageFlags,
  ],
  details: [
    "1. Run this command once for each server of the new cluster, with the same backup and the server's configuration.",
    "2. Start all servers. They form a new cluster, with new ids, when all of them have started.",
    "",
    "All servers must have the same backup and the same list of servers. Otherwise they do not form a cluster.",
    "",
    "A directory or a prefix in S3 means its latest state, if all files are of one cluster: the newest file *.kvraft, and",
    "the changes that backup.continuous has saved since. A file means the state in that file. backup.keyFile,",
    "backup.endpoint and backup.region of the configuration apply. With -, it reads a backup from stdin. That one, one from",
    "S3 and an encrypted one need space in $TMPDIR or /tmp.",
    "",
    "With --to it applies the saved changes up to that point, also after a named file. A time needs its zone. A duration",
    "is another point on each machine, so the command prints the --to for the other servers. Every lease gets its full",
    "TTL. Applying changes needs space for three times the data in $TMPDIR or /tmp.",
    "",
    "Do not use this command for one server of a running cluster. Move its data directory aside instead, start it",
    "with --join, and run kvraft member replace.",
    "",
    "Users, passwords and roles return to their state in the backup. stderr names the users, and says whether",
    "authentication is enabled.",
    "",
    "Each key keeps its history: created, modified and count. New revisions begin 2^32 after the last one of the backup,",
    "so they repeat none of the old cluster. Two clusters from one backup use the same revisions: save a new backup",
    "after each restore. The backup is checked before anything is written. If the command was interrupted, run it again.",
    "Another restore replaces the directory, as long as no server has started on it.",
    "",
    "Exit status:",
    "  0  the directory is ready",
    "  1  the backup is corrupt, or the point in time lies after a gap or a corrupt incremental backup",
    "  2  the directory is not empty, or the configuration cannot be used; nothing was changed",
  ].join("\n"),
  examples: [
    "kvraft snapshot restore monday.kvraft kvraft.yml",
    "kvraft snapshot restore monday.kvraft kvraft.yml --data-dir data/new1",
    "kvraft snapshot restore s3://bucket/kvraft kvraft.yml",
    "gunzip < monday.kvraft.gz | kvraft snapshot restore - kvraft.yml",
    "kvraft snapshot restore backups kvraft.yml --to 2026-11-25T08:00:00Z",
  ],
  run: async (context, call): Promise<number> => {
    const [path, configPath] = call.positionals as [string, string?];
    const point = pointOf(call, snapshotRestoreCommand);
    checkSource(context, call, { path: configPath }, snapshotRestoreCommand);
    const given = await readConfig(
      context,
      configPath,
      directoryFlag(call, "data-dir", snapshotRestoreCommand),
    );
    const { restore } = await import("../../offline/restore.ts");
    const { realEnv } = await import("../../env/real-env.ts");
    const { findDirectory } = await import("../../offline/open.ts");
    const env = realEnv();
    // Check the target directory first, to fail early: verifying the backup may take minutes.
    const target = findDirectory(env.disk, given.dataDir, "restore into");
    const config = { ...given, dataDir: target.directory };
    const access = accessOf(context, call, path, snapshotRestoreCommand, config.backup);
    return withBackup(context, { place: path, access, point }, async ({ reader, checked, replayed }) => {
      reader.checkSizes?.(config.limits.keyBytes);
      if (reader.warning !== undefined) context.stderr.write(`kvraft: warning: ${reader.warning}\n`);
      const line = new ProgressLine(context.stderr);
      try {
        const options: RestoreOptions = {
          env,
          config,
          progress: (progress) => line.show(() => `restoring: ${percentOf(progress)}`),
        };
        const revision = await restore(checked, reader.rows(), options);
        line.clear();
        const { dataDir, me, servers } = config;
        const { keys, checksum } = checked;
        if (target.kind === "prepared")
          context.stderr.write(
            `replaced an earlier restore for server ${target.identity.place + 1}, which no server had used\n`,
          );
        if (replayed !== undefined && servers.length > 1 && replayed.to !== call.flags.get("to"))
          context.stderr.write(`restore the other servers with --to ${replayed.to}\n`);
        tellRestoredAccess(context, reader.accounts());
        if (servers.length === 1)
          tellWarning(
            context,
            "the configuration lists one server, so this makes a cluster of one. Do not restore other servers in this " +
              "way, or each becomes a separate cluster: start them empty with --join, or list all servers and restore again",
          );
        // Scripts may read the released words and number.
        const server = context.stdout.isTerminal ? `server ${me + 1}` : `place ${me}`;
        context.stdout.write(
          call.settings.format === "json"
            ? jsonLine({ dataDir, me, servers: servers.length, keys, revision, checksum, point: replayed })
            : `prepared ${JSON.stringify(dataDir)} with ${keysText(keys)} at revision ${revision}, ` +
                `for ${server} of ${servers.length}; ${nextStep(servers.length)}\n`,
        );
        return exitStatus.done;
      } finally {
        line.clear();
      }
    });
  },
});

function nextStep(servers: number): string {
  return servers === 1
    ? "start the server"
    : `the cluster is formed when all ${servers} servers have started`;
}

async function readConfig(
  context: Context,
  path: string | undefined,
  dataDir: string | undefined,
): Promise<ServerConfig> {
  // Ignore these variables as server settings: the command reads them too, and the server may have no section `backup`.
  const {
    KVRAFT_BACKUP_KEYFILE: _keyFile,
    KVRAFT_BACKUP_KMSKEY: _kmsKey,
    ...environment
  } = context.environment;
  const config = await readServerConfig({ ...context, environment }, { path });
  if (dataDir !== undefined) return { ...config, dataDir };
  for (const text of await checkWorkingDirectory({ path }, config, "restore")) tellWarning(context, text);
  return config;
}
