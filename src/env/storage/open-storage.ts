import { KvraftError } from "../../lib/error.ts";
import {
  hasScheme,
  parseS3Address,
  type S3Service,
  shownAddress,
  wantedS3Address,
} from "../../lib/s3-address.ts";
import { FolderStorage } from "./folder-storage.ts";
import { s3AccessOf } from "./s3-access.ts";
import type { BackupStorage, Moved } from "./storage.ts";

/** Opens a folder or `s3://BUCKET/PREFIX`. Throws a KvraftError if the address is wrong, or credentials are missing. */
export async function openStorage(
  place: string,
  service: S3Service,
  moved: Moved = () => {},
): Promise<BackupStorage> {
  if (!hasScheme(place)) return new FolderStorage(place);
  const address = parseS3Address(place);
  if (address === undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot use ${shownAddress(place)}: wanted a path, or ${wantedS3Address}`,
    );
  const { S3Storage } = await import("./s3-storage.ts");
  return new S3Storage(address, s3AccessOf(service, process.env), moved);
}
