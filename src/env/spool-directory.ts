/** Where a server keeps a backup until it is sent. The data directory is the only place that it can surely write. */
import { readdirSync, rmSync } from "node:fs";
import { access, constants, statfs } from "node:fs/promises";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { toUtf8 } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { spoolPrefix } from "./disk/disk.ts";
import { freeBytesOf } from "./process-usage.ts";

export interface SpoolNeed {
  readonly dataDir: string;
  /** About how large the state is. */
  readonly bytes: number;
}

interface SpoolPlace {
  readonly parent: string;
  /** How the name of a new directory in `parent` must begin. */
  readonly prefix: string;
}

type SpoolUse = "download" | "upload" | "changes" | "test";

/**
 * A backup needs free space of this many times the state's size. At worst, a snapshot for etcd takes two files with
 * half-empty pages, and only half of the free space may be used.
 */
const roomFactor = 8;

/** Chooses the data directory, unless that is short of room and the temporary directory of the system has more. */
export async function chooseSpool({ dataDir, bytes }: SpoolNeed, use: SpoolUse): Promise<SpoolPlace> {
  const [own, system] = placesOf(dataDir, use);
  const room = (await roomIn(own.parent)) ?? Number.POSITIVE_INFINITY;
  return room >= roomFactor * bytes || room >= ((await roomIn(system.parent)) ?? 0) ? own : system;
}

/** Removes what killed processes have left, by default of each use. The server must hold the lock of its data directory. */
export function clearSpool(dataDir: string, use?: SpoolUse): void {
  for (const { parent, prefix } of placesOf(dataDir, use))
    try {
      for (const name of readdirSync(parent))
        if (name.startsWith(prefix)) rmSync(`${parent}/${name}`, { recursive: true, force: true });
    } catch {
      // Ignore an unusable directory, so that the server still starts. A backup that needs it reports the error.
    }
}

function placesOf(dataDir: string, use: SpoolUse | undefined): readonly [SpoolPlace, SpoolPlace] {
  const ending = use === undefined ? "" : `${use}-`;
  return [
    { parent: dataDir, prefix: `${spoolPrefix}${ending}` },
    // Other servers share the system's temporary directory, so the prefix includes a hash of the data directory.
    { parent: tmpdir(), prefix: `${spoolPrefix}${crc32(toUtf8(resolve(dataDir)))}-${ending}` },
  ];
}

/** Resolves with undefined if the file system reports no size. */
function roomIn(directory: string): Promise<number | undefined> {
  return access(directory, constants.W_OK)
    .then(() => statfs(directory))
    .then(
      (system) => (system.blocks === 0 ? undefined : freeBytesOf(system)),
      () => 0,
    );
}
