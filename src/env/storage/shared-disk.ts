import { stat, statfs } from "node:fs/promises";
import { KvraftError } from "../../lib/error.ts";
import { spaceIn } from "../disk/file-systems.ts";
import { inTime } from "./directory-storage.ts";

const reservedBytesMax = 1024 * 1024 * 1024;

/**
 * Rejects with NO_SPACE if `bytes` more in `directory` would take room that the server needs: the last tenth, at most 1 GiB,
 * of a disk that also has the data directory.
 */
export async function checkRoomBeside(dataDir: string, directory: string, bytes: number): Promise<void> {
  if ((await stat(dataDir)).dev !== (await inTime(stat(directory).catch(() => undefined)))?.dev) return;
  const space = spaceIn(await statfs(directory), false);
  if (space === undefined || space.freeBytes - bytes >= Math.min(reservedBytesMax, space.totalBytes / 10))
    return;
  throw new KvraftError("NO_SPACE", {
    action: `write into "${directory}"`,
    problem: `its disk has only ${space.freeBytes} bytes free, which the data directory needs`,
    advice: "lower backup.keep, or use another disk",
  });
}
