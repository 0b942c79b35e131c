/**
 * A second lock for the directory of an embedded database. The file lock (file-lock.ts) alone is not enough: the OS releases
 * it when the process closes any descriptor of the lock file, for example while the application copies the directory.
 *
 * The second lock is a Linux abstract socket, named after the directory's device and inode. The socket has no file, and
 * closes when the owning thread exits. The file lock is still needed, because processes in other network namespaces do not
 * see the socket.
 */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { codeOf } from "../error-code.ts";
import { BunDisk } from "./bun-disk.ts";
import type { DiskLock } from "./disk.ts";

/**
 * A `BunDisk` that takes two locks for a directory on Linux: a file lock, and a listening socket whose name identifies the
 * directory.
 */
export class ClaimingDisk extends BunDisk {
  override lock(path: string): DiskLock | undefined {
    const lock = super.lock(path);
    if (lock === undefined || process.platform !== "linux") return lock;
    try {
      const { dev, ino } = statSync(dirname(path), { bigint: true });
      const claim = Bun.listen({
        // All releases must use this name, or they would not exclude each other.
        unix: `\0kvraft-folder-${dev}-${ino}`,
        socket: { open: (socket) => socket.terminate(), data: () => {} },
      });
      claim.unref();
      heldClaims.add(claim);
      return {
        release: () => {
          if (heldClaims.delete(claim)) claim.stop(true);
          lock.release();
        },
      };
    } catch (error) {
      // EADDRINUSE means that the socket exists already, so the directory is in use. After any other error (a sandbox may
      // forbid sockets), continue with only the file lock.
      if (codeOf(error) !== "EADDRINUSE") return lock;
      lock.release();
      return undefined;
    }
  }
}

/** The sockets that serve as directory locks. They are referenced here so that the garbage collector does not close them. */
const heldClaims = new Set<object>();
