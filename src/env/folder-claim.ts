/**
 * A second lock for the folder of an embedded database. The system releases the lock of a file (file-lock.ts) when the
 * process closes any descriptor of this file. A program does that by accident, for example when it copies the folder.
 *
 * So the program also listens on an abstract socket of Linux, whose name contains the identity of the folder. Such a socket
 * has no file, and ends with its thread. Only processes in the same network namespace see it, so both locks are needed.
 */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { BunDisk } from "./bun-disk.ts";
import type { DiskLock } from "./disk.ts";
import { codeOf } from "./error-code.ts";

/** The real disk, on which the lock of a file also claims the folder of the file. */
export class ClaimingDisk extends BunDisk {
  override lock(path: string): DiskLock | undefined {
    const lock = super.lock(path);
    if (lock === undefined || process.platform !== "linux") return lock;
    try {
      const { dev, ino } = statSync(dirname(path), { bigint: true });
      const claim = Bun.listen({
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
      // A sandbox may forbid sockets. The lock of the file still works there.
      if (codeOf(error) !== "EADDRINUSE") return lock;
      lock.release();
      return undefined;
    }
  }
}

/** Keeps the garbage collector from closing the sockets. */
const heldClaims = new Set<object>();
