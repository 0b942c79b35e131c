import { BunClock } from "./bun-clock.ts";
import { BunWorkers } from "./bun-workers.ts";
import { Collector } from "./collector.ts";
import { descriptorLimit } from "./descriptor-limit.ts";
import { BunDisk } from "./disk/bun-disk.ts";
import { realFileSystems } from "./disk/file-systems.ts";
import type { Env } from "./env.ts";
import { isBuilt } from "./is-built.ts";
import { currentMemoryLimit } from "./memory-limit.ts";
import { BunNet } from "./net/bun-net.ts";
import { anonymousBytes, freeDescriptors, freeDiskBytes, processUsage } from "./process-usage.ts";
import { clearSpool } from "./spool-directory.ts";
import { SqliteTables } from "./tables/sqlite-tables.ts";

/** The file that a worker runs: the built program, or `main.ts` when kvraft runs from source. */
export const workerProgram: string = isBuilt
  ? Bun.main
  : Bun.fileURLToPath(new URL("../main.ts", import.meta.url));

/** Returns the clock, the disk, the network and the threads of this machine. Tests use simulated ones instead. */
export function realEnv(): Env {
  const collector = new Collector(() => Bun.gc(false));
  return {
    clock: new BunClock(),
    disk: new BunDisk(),
    net: new BunNet(),
    tables: new SqliteTables(),
    workers: new BunWorkers(workerProgram),
    descriptorsMax: descriptorLimit(),
    clearSpool,
    freeDescriptors,
    usage: processUsage,
    freeDiskBytes,
    fileSystems: realFileSystems,
    memory: { limitBytes: currentMemoryLimit, usedBytes: anonymousBytes },
    collect: () => collector.collect(),
    collectAll: () => void Bun.gc(true),
    collectIfGrown: () => void (collector.hasLittleMemory && collector.collectIfGrown()),
    random32: () => crypto.getRandomValues(new Uint32Array(1))[0]!,
  };
}
