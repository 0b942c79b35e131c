import {
  hasScheme,
  parseS3Address,
  type S3Service,
  shownAddress,
  wantedS3Address,
} from "../../address/s3-address.ts";
import { KvraftError } from "../../lib/error.ts";
import { type BackupKeys, noKeys } from "./backup-keys.ts";
import { DirectoryStorage } from "./directory-storage.ts";
import { EncryptedStorage } from "./encrypted-storage.ts";
import { s3AccessOf } from "./s3-access.ts";
import type { BackupStorage, Moved } from "./storage.ts";

export interface StorageOptions extends S3Service {
  readonly keys?: BackupKeys | undefined;
  /** The key with which S3 is asked to encrypt new objects (SSE-KMS). */
  readonly kmsKey?: string | undefined;
  /** The directory for temporary copies. The default is the temporary directory of the system. */
  readonly room?: string | undefined;
}

/** Opens a directory or `s3://BUCKET/PREFIX`. Throws a KvraftError if the address is wrong, or credentials are missing. */
export async function openStorage(
  place: string,
  options: StorageOptions,
  moved: Moved = () => {},
): Promise<BackupStorage> {
  const plain = hasScheme(place) ? await openBucket(place, options, moved) : new DirectoryStorage(place);
  return new EncryptedStorage(plain, options.keys ?? noKeys, options.room, moved);
}

async function openBucket(place: string, options: StorageOptions, moved: Moved): Promise<BackupStorage> {
  const address = parseS3Address(place);
  if (address === undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot use ${shownAddress(place)}: wanted a path, or ${wantedS3Address}`,
    );
  const { S3Storage } = await import("./s3-storage.ts");
  return new S3Storage(address, s3AccessOf(options, process.env), moved, options);
}
