import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { KvraftError } from "../lib/error.ts";
import { BunClock } from "./bun-clock.ts";
import { BunWorkers } from "./bun-workers.ts";
import { ClaimingDisk } from "./disk/directory-claim.ts";
import type { Env } from "./env.ts";
import { SqliteTables } from "./tables/sqlite-tables.ts";

/** The system services that the store needs when it is embedded as a library in another program. */
export interface EmbeddedEnv extends Pick<Env, "clock" | "disk" | "tables" | "workers" | "random32"> {
  /** Returns a path that names the same file even after the program has changed its current directory. */
  absolute(path: string): string;
}

/**
 * The cache of open table files for all embedded stores that set no `openFilesMax`. They share one cache because the limit
 * on file descriptors applies to the whole process.
 */
let sharedTables: SqliteTables | undefined;

/**
 * Returns the real clock, disk and threads for an embedded store. `workerProgram` is the script that worker threads run. The
 * threads do not keep the process alive, even if the store is never closed.
 */
export function embeddedEnv(workerProgram: URL, openFilesMax?: number): EmbeddedEnv {
  const disk = new ClaimingDisk();
  const program = fileURLToPath(workerProgram);
  // Check now that the worker's script exists. Otherwise the store would fail at its first flush, possibly days later.
  if (!disk.exists(program))
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot find "${program}", which the store runs in a thread; keep kvraft out of bundles (--external kvraft)`,
    );
  sharedTables ??= new SqliteTables();
  return {
    clock: new BunClock(),
    disk,
    tables: openFilesMax === undefined ? sharedTables : new SqliteTables(openFilesMax),
    workers: new BunWorkers(program, { keepsProcessAlive: false }),
    random32: () => crypto.getRandomValues(new Uint32Array(1))[0]!,
    absolute: (path) => resolve(path),
  };
}
