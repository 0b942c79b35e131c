/** Where the snapshot commands find backups: in files, in directories and at `s3://` addresses. */
import { statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { hasScheme, parseS3Address, type S3Service } from "../../address/s3-address.ts";
import { parseBackupName } from "../../backup/backup-name.ts";
import { type Chain, chainsOf, describeMoment, endOfChain, furthestOf } from "../../backup/chain/chains.ts";
import { chainPrefix, incrementEnding } from "../../backup/chain/increment-name.ts";
import type { ListedBackup } from "../../backup/listing.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import { usageError } from "../args.ts";
import type { Call, Context, Flag, Syntax } from "../context.ts";
import { untilInterrupted } from "../interruption.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";

export const backupKeyFlag = {
  name: "backup-key",
  value: "FILE",
  summary: "the key file of encrypted backups (default: $KVRAFT_BACKUP_KEYFILE)",
} as const satisfies Flag;

const s3Flags = [
  { name: "s3-endpoint", value: "URL", summary: "the S3 server (default: $AWS_ENDPOINT_URL, or AWS)" },
  { name: "s3-region", value: "NAME", summary: "the region of the bucket (default: $AWS_REGION)" },
  { name: "s3-ca", value: "FILE", summary: "a private CA of the S3 server (default: $AWS_CA_BUNDLE)" },
] as const satisfies readonly Flag[];

/** The flags of every command that reads or writes backups. */
export const storageFlags = [backupKeyFlag, ...s3Flags];
export type StorageFlagName = (typeof storageFlags)[number]["name"];

/** How a command gets at the backups of a place. */
export interface StorageAccess extends S3Service {
  readonly keyFile?: string | undefined;
  readonly kmsKey?: string | undefined;
  /** Returns the user's command line with `address` as the backup, to suggest it in a message. */
  readonly commandFor?: (address: string) => string;
}

/** Reads `storageFlags`. `otherwise` has the settings of a server. Throws a UsageError if `place` has no use for a flag. */
export function accessOf(
  { environment, prompt }: Context,
  call: Call<StorageFlagName>,
  place: string,
  command: Syntax,
  otherwise: StorageAccess = {},
): StorageAccess {
  const { flags } = call;
  const [endpoint, region, ca] = s3Flags.map(({ name }) => {
    if (flags.has(name) && !hasScheme(place)) throw usageError(`--${name} needs an s3:// address`, command);
    return flags.get(name)?.toString();
  });
  const keyFile =
    flags.get("backup-key")?.toString() ?? (environment["KVRAFT_BACKUP_KEYFILE"] || otherwise.keyFile);
  if (keyFile === "" || /AGE-SECRET-KEY-/i.test(keyFile ?? ""))
    throw usageError(
      `--backup-key is ${keyFile ? "a secret key" : "empty"}, must be the path of a key file`,
      command,
    );
  return {
    endpoint: endpoint ?? otherwise.endpoint,
    region: region ?? otherwise.region,
    ca: ca ?? otherwise.ca,
    keyFile,
    commandFor: (address) =>
      `${prompt === undefined ? "kvraft " : ""}${command.name} ${wordsOf(call, place, address)}`,
  };
}

function wordsOf({ positionals, flags, settings }: Call, place: string, address: string): string {
  const [at, { configPath, endpoints, user, format, tls }] = [positionals.indexOf(place), settings];
  const shared = { config: configPath, endpoints, user, cacert: tls?.ca, cert: tls?.cert, key: tls?.key };
  const all = new Map<string, string | true | undefined>([...Object.entries(shared), ...flags]);
  if (format === "json") all.set("output", format);
  const given = [...all].flatMap(([name, value]) => {
    if (value === undefined) return [];
    return value === true ? [`--${name}`] : [`--${name}`, at === -1 && value === place ? address : value];
  });
  return [...(at === -1 ? positionals : positionals.with(at, address)), ...given].map(shellWord).join(" ");
}

/** Calls `use` with the storage at `place`, and shows the progress of its transfers. */
export async function withStorage<T>(
  context: Context,
  place: string,
  access: StorageAccess,
  use: (storage: BackupStorage) => Promise<T>,
): Promise<T> {
  const { openStorage } = await import("../../env/storage/open-storage.ts");
  const line = new ProgressLine(context.stderr);
  const { readKeyFile } = await import("../../env/storage/backup-keys.ts");
  const keys = access.keyFile === undefined ? undefined : await readKeyFile(access.keyFile);
  const storage = await openStorage(place, { ...access, keys }, (progress) => {
    if (progress.done === progress.total) line.clear();
    else line.show(() => `copying: ${percentOf(progress)}`);
  });
  try {
    // S3 and encrypted storage use temporary copies. Catch Ctrl-C for them, so that the copies are removed.
    return await (storage.directory === undefined || keys !== undefined
      ? untilInterrupted(context, () => use(storage))
      : use(storage));
  } finally {
    line.clear();
  }
}

/**
 * Divides an `s3://` address into its prefix and its last part. A wrong address stays whole, for `withStorage` to refuse.
 */
export function splitAddress(address: string): { place: string; name: string } {
  const name = parseS3Address(address)?.key.split("/").at(-1) ?? "";
  return { place: address.slice(0, address.length - name.length), name };
}

/** Returns the directory or the prefix that `given` is, or that has the file `given`. Only a file has a `name`. */
export async function locate(
  context: Context,
  given: string,
  access: StorageAccess,
): Promise<{ place: string; name?: string }> {
  if (!hasScheme(given))
    return isDirectory(given) ? { place: given } : { place: dirname(given), name: basename(given) };
  const { place, name } = splitAddress(given);
  const isObject = name !== "" && (await withStorage(context, place, access, (storage) => storage.has(name)));
  return isObject || name.endsWith(".kvraft") || name.endsWith(incrementEnding)
    ? { place, name }
    : { place: given };
}

/**
 * Calls `use` with the local path of a backup, and with the name under which the user knows it. For a directory or a prefix,
 * that is its newest full backup.
 */
export async function withBackupFile<T>(
  context: Context,
  given: string,
  access: StorageAccess,
  use: (path: string, shown: string) => Promise<T>,
): Promise<T> {
  if (given.endsWith(incrementEnding))
    throw new KvraftError("INVALID_ARGUMENT", {
      action: `use "${given}"`,
      problem: "it is an incremental backup, which has only changes",
      advice: "add --to, to restore its chain",
    });
  const { place, name } = await locate(context, given, access);
  const { ChainChoice } = await import("../../backup/chain/choice.ts");
  const { listBackups, newestBackup } = await import("../../backup/listing.ts");
  return withStorage(context, place, access, async (storage) => {
    if (name !== undefined) {
      const full = parseBackupName(name);
      // Mention later incremental backups. Ignore a failed listing: the file itself may still be readable.
      if (full)
        tellLaterChanges(context, chainsOf(await storage.list(chainPrefix(full)).catch(() => [])), name);
      return storage.withFile(name, (path) => use(path === storage.addressOf(name) ? given : path, given));
    }
    const listing = await listBackups(storage, true);
    tellUnread(
      context,
      storage,
      listing.backups.filter(({ isArchived }) => isArchived),
    );
    const newest = await newestBackup(storage, listing, new ChainChoice(storage, access.commandFor));
    context.stderr.write(`the newest backup is ${JSON.stringify(storage.addressOf(newest))}\n`);
    return storage.withFile(newest, (path) => use(path, storage.addressOf(newest)));
  });
}

/** Prints a note for each backup that cannot be chosen, because it is in cold storage or its key is missing. */
export function tellUnread(context: Context, storage: BackupStorage, backups: readonly ListedBackup[]): void {
  for (const { name, isArchived } of backups.filter((each) => each.isArchived || each.keyMissing))
    context.stderr.write(
      `${JSON.stringify(storage.addressOf(name))} is left out: ` +
        `${isArchived ? "it lies in cold storage" : "no key opens it"}\n`,
    );
}

function tellLaterChanges(context: Context, chains: readonly Chain[], name: string): void {
  const own = chains.find((chain) => chain.name === name);
  if (own === undefined) return;
  const end = furthestOf(chains.map(endOfChain))!;
  // Look for a later revision, or for a second incremental backup: changes of users and leases make no revision.
  if (end.revision > own.full.revision || own.path.length > 1)
    context.stderr.write(`later changes exist, up to ${describeMoment(end)}; --to latest includes them\n`);
}

function isDirectory(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch {
    // The reader of the backup says why the file cannot be read.
    return false;
  }
}
