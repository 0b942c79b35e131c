import { readFileSync, type StatsFs, statfs, statfsSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { toUtf8 } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { freeBytesOf } from "../process-usage.ts";

export interface FileSystemSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** The part of `freeBytes` that ext4 keeps for root, and that this process may use. */
  readonly rootBytes?: number;
  /** Whether writes into blocks that were allocated in advance need no further space, as on ext4 and xfs. */
  readonly keepsAllocations?: boolean;
  /** Whether hardly any further file can be created, whatever the free bytes. */
  readonly lacksInodes: boolean;
}

/** Each method takes a path on the file system that is meant, and gives undefined if the system does not tell. */
export interface FileSystems {
  /** Returns a text that is the same for all processes that write to this file system, and differs for any other. */
  idOf(path: string): string | undefined;
  /** Blocks while the file system hangs, so only a start calls it. */
  spaceOf(path: string): FileSystemSpace | undefined;
  /** Does the same as `spaceOf` beside the event loop. */
  measure(path: string, done: (space: FileSystemSpace | undefined) => void): void;
}

/** A flush, a merge and the log together create about this many files before they remove one. */
const inodesMin = 32;
/** CephFS and FUSE, whose count of free inodes may be 0 or -1 for "no limit". A failed write still shows a real lack. */
const uncountedTypes = [0x00c36400, 0x65735546];
const [ext4Type, xfsType] = [0xef53, 0x58465342];
/** Even root cannot use the blocks that ext4 keeps for itself: 2 % of all blocks, metadata included, or 16 MiB. */
const [ext4OwnPart, ext4OwnBytesMax] = [1 / 40, 16 * 1024 * 1024];

export const realFileSystems: FileSystems = {
  idOf(path) {
    const device = orUndefined(() => statSync(path).dev);
    // Identify the machine by its kernel's boot id, because containers on one host have different host names.
    const machine = orUndefined(() => readFileSync("/proc/sys/kernel/random/boot_id", "utf8")) ?? hostname();
    return device === undefined ? undefined : `${crc32(toUtf8(machine)).toString(16)}-${device}`;
  },
  spaceOf: (path) => orUndefined(() => spaceIn(statfsSync(path))),
  measure: (path, done) => statfs(path, (error, system) => done(error ? undefined : spaceIn(system))),
};

/** Some file systems report no blocks, and those that make inodes on demand report no inodes. */
export function spaceIn(system: StatsFs, isRoot: boolean = isInitialRoot()): FileSystemSpace | undefined {
  if (system.blocks === 0) return undefined;
  const bytesOf = (blocks: number): number => freeBytesOf({ ...system, bsize: system.bsize, bavail: blocks });
  const [totalBytes, availableBytes] = [bytesOf(system.blocks), bytesOf(system.bavail)];
  const ownBytes = Math.ceil(Math.min(ext4OwnPart * totalBytes, ext4OwnBytesMax));
  const rootBytes =
    isRoot && system.type === ext4Type ? Math.max(0, bytesOf(system.bfree) - ownBytes - availableBytes) : 0;
  return {
    totalBytes,
    freeBytes: availableBytes + rootBytes,
    rootBytes,
    keepsAllocations: system.type === ext4Type || system.type === xfsType,
    lacksInodes:
      system.files > 0 &&
      system.ffree >= 0 &&
      system.ffree < inodesMin &&
      !uncountedTypes.includes(system.type),
  };
}

let isInitialNamespace: boolean | undefined;

/** Root of another user namespace, as in a rootless container, is an ordinary user to the file system. */
function isInitialRoot(): boolean {
  if (process.geteuid?.() !== 0) return false;
  isInitialNamespace ??= /^\s*0\s+0\s+4294967295\s*$/.test(
    orUndefined(() => readFileSync("/proc/self/uid_map", "utf8")) ?? "",
  );
  return isInitialNamespace;
}
