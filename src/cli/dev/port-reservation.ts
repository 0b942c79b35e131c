import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import type { DiskLock } from "../../env/disk/disk.ts";
import { KvraftError } from "../../lib/error.ts";

const waitMsMax = 20_000;
const pollMs = 50;

/**
 * Takes a file lock, so that two `kvraft dev` processes of one user do not choose the same free ports. Release the lock when
 * the servers listen.
 *
 * If locking fails or takes longer than `waitMsMax`, returns a dummy lock, so that `dev` starts anyway.
 */
export async function reservePorts(): Promise<DiskLock> {
  const path = join(tmpdir(), `kvraft-dev-${process.getuid?.() ?? 0}.lock`);
  const disk = new BunDisk();
  const untilMs = performance.now() + waitMsMax;
  for (;;) {
    try {
      const lock = disk.lock(path);
      if (lock !== undefined || performance.now() > untilMs) return lock ?? noLock;
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      return noLock;
    }
    await Bun.sleep(pollMs);
  }
}

const noLock: DiskLock = { release: () => {} };

/** Whether `port` is free. Tests this by briefly listening on it. */
export function isPortFree(port: number, hostname = "127.0.0.1"): boolean {
  try {
    Bun.listen({ hostname, port, socket: { data() {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
}

/**
 * Whether a connection to this port succeeds. Unlike `isPortFree`, this does not bind the port, so it cannot
 * take the port away from a server that is just starting.
 */
export function isListening(port: number, hostname = "127.0.0.1"): Promise<boolean> {
  return Bun.connect({ hostname, port, socket: { data() {} } }).then(
    (socket) => {
      socket.end();
      return true;
    },
    () => false,
  );
}
