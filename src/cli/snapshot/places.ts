/** Where the snapshot commands find backups: in files, in folders and at `s3://` addresses. */
import { statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { parseBackupName } from "../../backup/backup-name.ts";
import { type Chain, chainsOf, describeMoment, endOfChain, furthestOf } from "../../backup/chain/chains.ts";
import { chainPrefix, incrementEnding } from "../../backup/chain/increment-name.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import { KvraftError } from "../../lib/error.ts";
import { hasScheme, parseS3Address, type S3Service } from "../../lib/s3-address.ts";
import { usageError } from "../args.ts";
import type { Call, Context, Flag, Syntax } from "../context.ts";
import { untilInterrupted } from "../interruption.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";

export const s3Flags: readonly Flag[] = [
  { name: "s3-endpoint", value: "URL", summary: "the S3 server (default: $AWS_ENDPOINT_URL, or AWS)" },
  { name: "s3-region", value: "NAME", summary: "the region of the bucket (default: $AWS_REGION)" },
  { name: "s3-ca", value: "FILE", summary: "a private CA of the S3 server (default: $AWS_CA_BUNDLE)" },
];

/** Returns the S3 server that the flags name. Throws a UsageError if `place` has no use for one. */
export function serviceOf(
  { flags }: Call,
  place: string,
  command: Syntax,
  otherwise: S3Service = {},
): S3Service {
  const [endpoint, region, ca] = s3Flags.map(({ name }) => {
    if (flags.has(name) && !hasScheme(place)) throw usageError(`--${name} needs an s3:// address`, command);
    return flags.get(name) as string | undefined;
  });
  return {
    endpoint: endpoint ?? otherwise.endpoint,
    region: region ?? otherwise.region,
    ca: ca ?? otherwise.ca,
  };
}

/** Calls `use` with the storage at `place`, and shows the progress of its transfers. */
export async function withStorage<T>(
  context: Context,
  place: string,
  service: S3Service,
  use: (storage: BackupStorage) => Promise<T>,
): Promise<T> {
  const { openStorage } = await import("../../env/storage/open-storage.ts");
  const line = new ProgressLine(context.stderr);
  const storage = await openStorage(place, service, (progress) => {
    if (progress.done === progress.total) line.clear();
    else line.show(() => `copying: ${percentOf(progress)}`);
  });
  try {
    // Only an orderly exit removes the temporary copies.
    return await (storage.folder === undefined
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

/** Returns the folder or the prefix that `given` is, or that has the file `given`. Only a file has a `name`. */
export async function locate(
  context: Context,
  given: string,
  service: S3Service,
): Promise<{ place: string; name?: string }> {
  if (given.endsWith(incrementEnding))
    throw new KvraftError("INVALID_ARGUMENT", {
      action: `use "${given}"`,
      problem: "it is an increment, which has only changes",
      advice: "name its folder or its full backup, and add --to",
    });
  if (!hasScheme(given))
    return isFolder(given) ? { place: given } : { place: dirname(given), name: basename(given) };
  const { place, name } = splitAddress(given);
  const isObject =
    name !== "" && (await withStorage(context, place, service, (storage) => storage.has(name)));
  return isObject || name.endsWith(".kvraft") ? { place, name } : { place: given };
}

/**
 * Calls `use` with the local path of a backup, and with the name under which the user knows it. For a folder or a prefix,
 * that is its newest backup.
 */
export async function withBackupFile<T>(
  context: Context,
  given: string,
  service: S3Service,
  use: (path: string, shown: string) => Promise<T>,
): Promise<T> {
  const { place, name } = await locate(context, given, service);
  const { listBackups, newestBackup } = await import("../../backup/listing.ts");
  return withStorage(context, place, service, async (storage) => {
    if (name !== undefined) {
      const full = parseBackupName(name);
      // A file can be used where its folder cannot be listed.
      if (full)
        tellLaterChanges(context, chainsOf(await storage.list(chainPrefix(full)).catch(() => [])), name);
      return hasScheme(given) ? storage.withFile(name, (path) => use(path, given)) : use(given, given);
    }
    const { backups, chains } = await listBackups(storage, true);
    const newest = newestBackup(storage, backups);
    context.stderr.write(`the newest backup is ${JSON.stringify(storage.addressOf(newest))}\n`);
    tellLaterChanges(context, chains, newest);
    return storage.withFile(newest, (path) => use(path, storage.addressOf(newest)));
  });
}

function tellLaterChanges(context: Context, chains: readonly Chain[], name: string): void {
  const own = chains.find((chain) => chain.name === name);
  if (own === undefined) return;
  const end = furthestOf(chains.map(endOfChain))!;
  // Every chain has a first increment. Changes of users and leases make further ones, but no revision.
  if (end.revision > own.full.revision || own.path.length > 1)
    context.stderr.write(`later changes exist, up to ${describeMoment(end)}; --to latest includes them\n`);
}

function isFolder(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch {
    // The reader of the backup says why the file cannot be read.
    return false;
  }
}
