import type { Bytes } from "../../lib/bytes.ts";
import type { DiskFile } from "./disk.ts";

const syncEveryBytes = 4 * 1024 * 1024;
const unsyncedBytesMax = 32 * 1024 * 1024;

/**
 * Writes a large file without a heap of unwritten pages, which could stall a server's log on the same disk. The disk works
 * beside the writer as long as its event loop iterations. Only the file's own `sync` tells that the bytes are durable.
 */
export function writingBehind(file: DiskFile): Pick<DiskFile, "write"> {
  let [writtenBytes, syncedBytes, isSyncing] = [0, 0, false];
  return {
    write(offset: number, bytes: Bytes): void {
      file.write(offset, bytes);
      writtenBytes += bytes.length;
      const reached = writtenBytes;
      if (reached - syncedBytes >= unsyncedBytesMax) {
        file.sync();
        syncedBytes = reached;
      } else if (reached - syncedBytes >= syncEveryBytes && !isSyncing) {
        isSyncing = true;
        file.beginSync((error) => {
          isSyncing = false;
          if (error === undefined) syncedBytes = Math.max(syncedBytes, reached);
        });
      }
    },
  };
}
