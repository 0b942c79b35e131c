import { statfsSync, statSync } from "node:fs";
import { KvraftError } from "../../lib/error.ts";

const reservedBytesMax = 1024 * 1024 * 1024;

/**
 * Throws NO_SPACE if `bytes` more in `folder` would take room that the server needs: the last tenth, at most 1 GiB, of a
 * disk that also has the data folder.
 */
export function checkRoomBeside(dataDir: string, folder: string, bytes: number): void {
  if (statSync(dataDir).dev !== statSync(folder, { throwIfNoEntry: false })?.dev) return;
  const { bavail, blocks, bsize } = statfsSync(folder);
  // Some file systems tell no size.
  if (blocks === 0 || bavail * bsize - bytes >= Math.min(reservedBytesMax, (blocks * bsize) / 10)) return;
  throw new KvraftError("NO_SPACE", {
    action: `write into "${folder}"`,
    problem: `its disk has only ${bavail * bsize} bytes free, which the data folder needs`,
    advice: "lower backup.keep, or use another disk",
  });
}
