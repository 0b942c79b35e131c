import { stat, statfs } from "node:fs/promises";
import { KvraftError } from "../../lib/error.ts";
import { inTime } from "./directory-storage.ts";

const reservedBytesMax = 1024 * 1024 * 1024;

/**
 * Rejects with NO_SPACE if `bytes` more in `directory` would take room that the server needs: the last tenth, at most 1 GiB,
 * of a disk that also has the data directory.
 */
export async function checkRoomBeside(dataDir: string, directory: string, bytes: number): Promise<void> {
  if ((await stat(dataDir)).dev !== (await inTime(stat(directory).catch(() => undefined)))?.dev) return;
  const { bavail, blocks, bsize } = await statfs(directory);
  // Some file systems tell no size.
  if (blocks === 0 || bavail * bsize - bytes >= Math.min(reservedBytesMax, (blocks * bsize) / 10)) return;
  throw new KvraftError("NO_SPACE", {
    action: `write into "${directory}"`,
    problem: `its disk has only ${bavail * bsize} bytes free, which the data directory needs`,
    advice: "lower backup.keep, or use another disk",
  });
}
