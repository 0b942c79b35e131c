/** Where the snapshot commands find backups: in files, in folders and at `s3://` addresses. */
import { statSync } from "node:fs";
import type { BackupStorage } from "../../env/storage/storage.ts";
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
  const useNewest = async (storage: BackupStorage) => {
    const name = await (await import("../../backup/listing.ts")).newestBackup(storage);
    context.stderr.write(`the newest backup is ${JSON.stringify(storage.addressOf(name))}\n`);
    return storage.withFile(name, (path) => use(path, storage.addressOf(name)));
  };
  if (!hasScheme(given))
    return isFolder(given) ? withStorage(context, given, service, useNewest) : use(given, given);
  const { place, name } = splitAddress(given);
  const isObject =
    name !== "" && (await withStorage(context, place, service, (storage) => storage.has(name)));
  return isObject || name.endsWith(".kvraft")
    ? withStorage(context, place, service, (storage) => storage.withFile(name, (path) => use(path, given)))
    : withStorage(context, given, service, useNewest);
}

function isFolder(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch {
    // The reader of the backup says why the file cannot be read.
    return false;
  }
}
