import { KvraftError } from "../../lib/error.ts";
import {
  hasScheme,
  parseS3Address,
  type S3Service,
  shownAddress,
  wantedS3Address,
} from "../../lib/s3-address.ts";
import { FolderShelf } from "./folder-shelf.ts";
import { s3AccessOf } from "./s3-access.ts";
import type { Moved, Shelf } from "./shelf.ts";

/** Opens a folder or `s3://BUCKET/PREFIX`. Throws a KvraftError if the address is wrong, or credentials are missing. */
export async function openShelf(place: string, service: S3Service, moved: Moved = () => {}): Promise<Shelf> {
  if (!hasScheme(place)) return new FolderShelf(place);
  const address = parseS3Address(place);
  if (address === undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot use ${shownAddress(place)}: wanted a path, or ${wantedS3Address}`,
    );
  const { S3Shelf } = await import("./s3-shelf.ts");
  return new S3Shelf(address, s3AccessOf(service, process.env), moved);
}
