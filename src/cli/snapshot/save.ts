import { basename, dirname, isAbsolute, resolve } from "node:path";
import { type Address, parseAddress } from "../../address/address.ts";
import { hasScheme, isKmsKey, parseS3Address, wantedKmsKey } from "../../address/s3-address.ts";
import { judgeCluster } from "../../api/cluster-health.ts";
import { ruleFor } from "../../api/conditions.ts";
import type { Backup } from "../../backup/backup.ts";
import type { SaveOptions } from "../../backup/save.ts";
import { runInSlices } from "../../env/in-slices.ts";
import { programVersion } from "../../env/program-version.ts";
import { checkFree } from "../../env/storage/storage.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import { KvraftError } from "../../lib/error.ts";
import { roundedSize, shellWord } from "../../lib/text.ts";
import type { EntryRange, StoppedNode } from "../../offline/stopped-node.ts";
import { defineCommand, parsedFlag, usageError } from "../args.ts";
import { namedSource } from "../cluster-sources.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem, tellWarning, warnOfCompressedName } from "../output/messages.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { resolveTarget } from "../resolve-target.ts";
import type { Target } from "../target.ts";
import { withClient } from "../with-client.ts";
import { forceExportFlag, wantsEtcdFormat, writeEtcdFormat } from "./etcd-format.ts";
import { accessOf, type StorageAccess, splitAddress, storageFlags, withStorage } from "./places.ts";
import { sendThroughFile } from "./through-file.ts";

export const snapshotSaveCommand = defineCommand({
  name: "snapshot save",
  foreignNames: ["backup", "save", "bgsave"],
  summary: "Write a backup of all keys into a file",
  usage: "<file> | s3://BUCKET/NAME | -",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [
    { name: "server", value: "HOST:PORT", summary: "read the data from this server (default: the leader)" },
    {
      name: "data-dir",
      value: "DIR",
      summary: "read the data directory of a stopped server, not a running cluster",
    },
    {
      name: "uncommitted",
      summary: "with --data-dir: also save log entries that are not known to be committed",
    },
    { name: "format", value: "NAME", summary: "kvraft (default), or etcd for etcdutl snapshot restore" },
    forceExportFlag,
    ...storageFlags,
    { name: "unencrypted", summary: "do not encrypt, although a key is configured" },
    { name: "s3-kms-key", value: "KEY", summary: "ask S3 for SSE-KMS (default: $KVRAFT_BACKUP_KMSKEY)" },
  ],
  details: [
    "The backup holds the state of the database at one moment, with every write that was acknowledged before the command",
    "began. The cluster keeps working meanwhile. The file is an SQLite database with the tables kv and backup. While it",
    "is being written, its name is FILE.part.",
    "",
    "With -, the backup goes to stdout when it is complete. Until then it needs space in $TMPDIR or /tmp.",
    "So does a backup for S3. It is read back after the upload. The credentials come from AWS_ACCESS_KEY_ID and",
    "AWS_SECRET_ACCESS_KEY, or from ~/.aws/credentials.",
    "",
    "The backup is encrypted with the first key of a key file: that of --backup-key, of KVRAFT_BACKUP_KEYFILE, or of",
    "backup.keyFile in the server configuration that the command uses. The plain copy needs space in $TMPDIR or /tmp.",
    "",
    "With --format etcd, it is converted as by kvraft snapshot convert, which needs twice its space for a while.",
    "etcdutl cannot decrypt, so with backup.keyFile it needs --unencrypted or --backup-key.",
    "",
    "With --server, the last writes may be missing, because that server may not have them yet.",
    "",
    "With --data-dir, the backup holds the store of the stopped server and the committed entries of its log. The directory",
    "is not changed. A note on stderr names the log entries that were left out; they may hold acknowledged writes.",
    "",
    "Exit status:",
    "  0  the backup is complete",
    "  2  the file already exists, a server uses the data directory, or S3 cannot be used",
    "  3  the data could not be read to the end",
    "  5  with -, stdout took only a part of the backup",
  ].join("\n"),
  examples: [
    "kvraft snapshot save monday.kvraft",
    "kvraft snapshot save - | gzip > monday.kvraft.gz",
    "kvraft snapshot save monday.kvraft --server 127.0.0.1:5002",
    "kvraft snapshot save last.kvraft --data-dir data/server3",
  ],
  run: async (context, call): Promise<number> => {
    const [path] = call.positionals as [string];
    if (path === "")
      throw usageError('snapshot save found "", wanted the name of a file', snapshotSaveCommand);
    if (path === "-" && (context.stdout.isTerminal || context.prompt !== undefined))
      throw usageError(
        "Cannot write a backup to a terminal or the REPL; name a file, or use a pipe",
        snapshotSaveCommand,
      );
    warnOfCompressedName(context, path);
    const { server, directory } = sourceOf(call);
    const isForEtcd = wantsEtcdFormat(call, snapshotSaveCommand);
    const given = accessOf(context, call, path, snapshotSaveCommand);
    const kmsKey = kmsKeyOf(context, call, path);
    if (kmsKey === undefined && hasScheme(path)) refuseEmpty(context, "KVRAFT_BACKUP_KMSKEY");
    // A stopped server's directory needs no configuration, so a broken one that nobody has named must not block its rescue.
    const asksServers = context.prompt === undefined && directory === undefined;
    const target = asksServers ? await resolveTarget(context, call.settings) : context.prompt?.target;
    const { configPath } = call.settings;
    const source = target ?? (configPath === undefined ? undefined : await namedSource(context, configPath));
    const keyFile = await chooseKeyFile(context, call, { given: given.keyFile, source, isForEtcd });
    const access = { ...given, keyFile, kmsKey };
    const saveOwn = (file: string) =>
      directory === undefined
        ? saveRunning(context, call, file, { server, target, isForEtcd })
        : saveDirectory(context, file, directory, call.flags.has("uncommitted"), isForEtcd);
    const saveIn = async (temporary: string) => ({
      from: `${temporary}/backup`,
      backup: await saveOwn(`${temporary}/backup`),
    });
    const save = isForEtcd ? (file: string) => writeEtcdFormat(context, call, file, saveIn) : saveOwn;
    const saveLocal =
      access.keyFile === undefined
        ? save
        : (file: string) => saveInto(context, dirname(file), basename(file), access, save);
    let backup: Backup | undefined;
    if (hasScheme(path)) backup = await upload(context, path, access, save);
    else backup = await (path === "-" ? sendThroughFile(context, saveLocal) : saveLocal(path));
    if (backup === undefined) {
      tellProblem(context, "IO_ERROR", "kvraft: The backup is incomplete: stdout took only a part of it");
      return exitStatus.unknown;
    }
    tellSaved(context, call, path, backup);
    if (keyFile !== given.keyFile && keyFile !== undefined)
      context.stderr.write(
        `encrypted with backup.keyFile; to read it, add --backup-key ${shellWord(resolve(keyFile))}\n`,
      );
    return exitStatus.done;
  },
});

/** Returns the key file to encrypt with. `given` comes from a flag or a variable, and overrides `backup.keyFile`. */
async function chooseKeyFile(
  context: Context,
  { flags }: Call<"unencrypted" | "backup-key">,
  {
    given,
    source,
    isForEtcd,
  }: { given: string | undefined; source: Pick<Target, "backupKeyFile"> | undefined; isForEtcd: boolean },
): Promise<string | undefined> {
  if (flags.has("unencrypted")) {
    if (!flags.has("backup-key")) return undefined;
    throw usageError("--unencrypted and --backup-key cannot be used together", snapshotSaveCommand);
  }
  if (given !== undefined) return given;
  refuseEmpty(context, "KVRAFT_BACKUP_KEYFILE");
  const configured = source?.backupKeyFile?.();
  if (configured === undefined) return undefined;
  const action = "save the backup";
  if (isForEtcd)
    throw new KvraftError("USAGE", {
      action,
      problem: "the server's configuration has backup.keyFile, but etcdutl cannot read an encrypted snapshot",
      advice: `add --unencrypted for a plain file, or --backup-key ${shellWord(configured)} for an encrypted one`,
    });
  const { readKeyFile } = await import("../../env/storage/backup-keys.ts");
  await readKeyFile(configured).catch((error: unknown) => {
    if (!(error instanceof KvraftError)) throw error;
    throw new KvraftError(
      error.code,
      `${error.message}. The server's configuration names that file as backup.keyFile. ` +
        (isAbsolute(configured)
          ? ""
          : "Write its full path there, or run this command in the server's directory. ") +
        "--backup-key FILE names another one, and --unencrypted saves a plain backup",
    );
  });
  return configured;
}

async function upload(
  context: Context,
  address: string,
  access: StorageAccess,
  save: (path: string) => Promise<Backup>,
): Promise<Backup> {
  const { place, name } = splitAddress(address);
  if (name === "" && parseS3Address(address) !== undefined)
    throw usageError(
      `${JSON.stringify(address)} names no file; add one, such as monday.kvraft`,
      snapshotSaveCommand,
    );
  return saveInto(context, place, name, access, save);
}

function refuseEmpty({ environment }: Context, name: `KVRAFT_${string}`): void {
  if (environment[name] === "")
    throw usageError(
      `${name} is empty; name the key, or unset the variable to save a backup without it`,
      snapshotSaveCommand,
    );
}

function kmsKeyOf({ environment }: Context, { flags }: Call<"s3-kms-key">, path: string): string | undefined {
  const given = flags.get("s3-kms-key")?.toString();
  if (given !== undefined && !hasScheme(path))
    throw usageError("--s3-kms-key needs an s3:// address", snapshotSaveCommand);
  const key = given ?? (environment["KVRAFT_BACKUP_KMSKEY"] || undefined);
  if (key === undefined || isKmsKey(key)) return key;
  throw usageError(`--s3-kms-key is ${JSON.stringify(key)}, must be ${wantedKmsKey}`, snapshotSaveCommand);
}

/** Saves into a temporary file, which the storage then takes, and encrypts if there is a key. */
function saveInto(
  context: Context,
  place: string,
  name: string,
  access: StorageAccess,
  save: (path: string) => Promise<Backup>,
): Promise<Backup> {
  return withStorage(context, place, access, async (storage) => {
    await checkFree(storage, name);
    return inTemporaryDirectory(async (directory) => {
      const backup = await save(`${directory}/backup`);
      await storage.put(`${directory}/backup`, name);
      return backup;
    });
  });
}

function sourceOf({ flags }: Call<"server" | "data-dir" | "uncommitted">): {
  server: Address | undefined;
  directory: string | undefined;
} {
  const directory = flags.get("data-dir")?.toString();
  if (flags.has("server") && directory !== undefined)
    throw usageError("--server and --data-dir cannot be used together", snapshotSaveCommand);
  if (flags.has("uncommitted") && directory === undefined)
    throw usageError(
      "--uncommitted needs --data-dir; a running cluster knows which entries are committed",
      snapshotSaveCommand,
    );
  const server = parsedFlag({ flags }, "server", snapshotSaveCommand, "host:port", parseAddress);
  if (directory === "") throw usageError('--data-dir is "", must be a data directory', snapshotSaveCommand);
  return { server, directory: directory?.replace(/(?<=.)\/+$/, "") };
}

async function saveRunning(
  context: Context,
  call: Call,
  path: string,
  {
    server,
    target,
    isForEtcd,
  }: { server: Address | undefined; target: Target | undefined; isForEtcd: boolean },
): Promise<Backup> {
  let backup: Backup | undefined;
  const { saveSnapshot } = await import("../../backup/save.ts");
  const { checkNewFile } = await import("../../env/tables/sqlite-backup.ts");
  // If the file already exists, fail now, before contacting a server.
  checkNewFile(path);
  const save = async (client: Client): Promise<number> => {
    const open = () => client.snapshot({ fresh: true, ...(server && { from: server }) });
    backup = await saving(context, isForEtcd, (options) => saveSnapshot(path, open, options));
    for (const { code, message } of judgeCluster(await client.status().catch(() => [])).shared)
      if (ruleFor(code).topic === "standby" && code !== "StandbyIncomplete")
        tellWarning(context, `the backup may lack writes of the other site. ${message}`);
    return exitStatus.done;
  };
  await withClient(context, call.settings, save, { target });
  return backup!;
}

async function saveDirectory(
  context: Context,
  path: string,
  directory: string,
  withUncommitted: boolean,
  isForEtcd: boolean,
): Promise<Backup> {
  const { BunDisk } = await import("../../env/disk/bun-disk.ts");
  const { SqliteTables } = await import("../../env/tables/sqlite-tables.ts");
  const { StoppedNode } = await import("../../offline/stopped-node.ts");
  const { saveStopped } = await import("../../backup/save.ts");
  const { checkNewFile } = await import("../../env/tables/sqlite-backup.ts");
  checkNewFile(path);
  const note = (line: string) => context.stderr.write(`kvraft: ${line}\n`);
  const env = { disk: new BunDisk(), tables: new SqliteTables() };
  const node = StoppedNode.open({ env, directory, withUncommitted, report: () => {} });
  try {
    for (const warning of node.warnings) note(`warning: ${warning}`);
    await replay(context, node);
    const backup = await saving(context, isForEtcd, (options) => saveStopped(path, node, options));
    if (node.uncommitted !== undefined) note(uncommittedText(node.uncommitted, withUncommitted));
    return backup;
  } finally {
    node.close();
  }
}

async function replay(context: Context, node: StoppedNode): Promise<void> {
  const line = new ProgressLine(context.stderr);
  try {
    await runInSlices(node.replay(), (progress) =>
      line.show(() => `replaying the log: ${percentOf(progress)}`),
    );
  } finally {
    line.clear();
  }
}

async function saving(
  context: Context,
  isForEtcd: boolean,
  save: (options: SaveOptions) => Promise<Backup>,
): Promise<Backup> {
  const line = new ProgressLine(context.stderr);
  try {
    return await save({
      createdAt: new Date().toISOString(),
      version: programVersion(),
      keepsLastEvents: isForEtcd,
      progress: (progress) =>
        line.show(
          () =>
            `saving: ${percentOf(progress)}, ${roundedSize(progress.done)} of about ${roundedSize(progress.total)}`,
        ),
    });
  } finally {
    line.clear();
  }
}

function uncommittedText({ first, last }: EntryRange, isIn: boolean): string {
  const isOne = first === last;
  const entries = isOne ? `entry ${first} of the log is` : `entries ${first} to ${last} of the log are`;
  const them = isOne ? "it" : "them";
  return isIn
    ? `${entries} in the backup, although this server did not know ${them} to be committed; some of these writes may ` +
        "never have been acknowledged"
    : `${entries} not in the backup, because this server did not know ${them} to be committed; acknowledged writes may be ` +
        `missing; --uncommitted includes ${them}`;
}

export function tellSaved(context: Context, call: Call, path: string, backup: Backup): void {
  const { index, term, revision, keys, bytes } = backup;
  const saved = `saved ${keysText(keys)} (${bytes} bytes) at revision ${revision}, entry ${index} of term ${term}`;
  if (path === "-") context.stderr.write(`${saved}\n`);
  else if (call.settings.format === "json") context.stdout.write(jsonLine({ file: path, ...backup }));
  else context.stdout.write(`${saved}, in ${JSON.stringify(path)}\n`);
}
