import { BunDisk } from "../env/disk/bun-disk.ts";
import { refuseEtcdFolder } from "../env/disk/etcd-folder.ts";
import type { BackupStorage, StoredFile } from "../env/storage/storage.ts";
import { KvraftError } from "../lib/error.ts";
import {
  type BackupName,
  clusterKeyOf,
  compareMoments,
  formatBackupName,
  parseBackupName,
} from "./backup-name.ts";
import { BackupReader } from "./backup-reader.ts";
import { type Chain, chainsOf } from "./chain/chains.ts";
import { parseIncrementName } from "./chain/increment-name.ts";

export interface ListedBackup {
  readonly name: string;
  readonly bytes: number;
  /** Undefined if the file was not read, or is no backup. */
  readonly origin: BackupName | undefined;
}

export interface BackupListing {
  /** The files `*.kvraft`. Both lists are by cluster, and the oldest first. */
  readonly backups: readonly ListedBackup[];
  readonly chains: readonly Chain[];
}

/**
 * Lists what a storage has. A name that a person gave says nothing, so such a file is
 * read, if it is local or `downloads` is true. No content is checked.
 */
export async function listBackups(storage: BackupStorage, downloads: boolean): Promise<BackupListing> {
  const files = await storage.list();
  const found: ListedBackup[] = [];
  const mayRead = downloads || storage.folder !== undefined;
  for (const { name, bytes } of files) {
    if (!name.endsWith(".kvraft")) continue;
    const origin = parseBackupName(name) ?? (mayRead ? await readOrigin(storage, name, files) : undefined);
    found.push({ name, bytes, origin });
  }
  if (found.length === 0 && storage.folder !== undefined)
    refuseEtcdFolder(new BunDisk(), storage.folder, "find backups in");
  const unknown = { clusterId: "", timeMs: 0, revision: 0 };
  const byAge = found.map(({ origin = unknown }) => origin).sort((a, b) => a.timeMs - b.timeMs);
  const clusters = [...new Set(byAge.map(clusterKeyOf))];
  const placeOf = (origin: BackupName) => clusters.indexOf(clusterKeyOf(origin));
  found.sort(
    ({ origin: a = unknown, name }, { origin: b = unknown, name: other }) =>
      a.clusterId.localeCompare(b.clusterId) ||
      placeOf(a) - placeOf(b) ||
      compareMoments(a, b) ||
      name.localeCompare(other),
  );
  return { backups: found, chains: chainsOf([...files, ...found]) };
}

/** Returns the name of the newest backup. Throws a KvraftError unless all backups are known to be of one cluster. */
export function newestBackup(storage: BackupStorage, all: readonly ListedBackup[]): string {
  const cannot = `Cannot choose a backup in "${storage.addressOf("")}"`;
  if (all.length === 0) throw new KvraftError("NOT_FOUND", `${cannot}: there is no file *.kvraft`);
  const unknown = all.find(({ origin }) => origin === undefined);
  if (unknown !== undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `${cannot}: ${JSON.stringify(unknown.name)} cannot be read, and may be the newest; move it away, or name a file`,
    );
  const newest = [...new Map(all.map(({ name, origin }) => [clusterKeyOf(origin!), name])).values()];
  if (newest.length > 1)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `${cannot}: they are of ${newest.length} clusters; name a file. The newest of each cluster:` +
        newest.map((name) => `\n  ${storage.addressOf(name)}`).join(""),
    );
  // A clock was wrong, or all servers went back to copies of their folders. Only a person knows which.
  const last = all.at(-1)!;
  const later = all.findLast(({ origin }) => origin!.timeMs > last.origin!.timeMs + 1_000);
  if (later === undefined) return last.name;
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `${cannot}: ${last.name} has the highest revision, but ${later.name} has a later time; name a file`,
  );
}

/** Returns the chains of the automatic backups and of the file `name`, if that is a backup. No other file is read. */
export async function chainsBeside(storage: BackupStorage, name: string): Promise<Chain[]> {
  const files = await storage.list();
  const origin = parseBackupName(name) ?? (await readOrigin(storage, name, files));
  // A copy takes the place of its original.
  const others = files.filter((file) => file.name !== (origin && formatBackupName(origin)));
  return chainsOf([...others, { name, bytes: 0, origin }]);
}

/** Only automatic names tell an incarnation. A file gets that of its cluster's last automatic backup before it. */
async function readOrigin(
  storage: BackupStorage,
  name: string,
  files: readonly StoredFile[],
): Promise<BackupName | undefined> {
  const origin = await storage.withFile(name, originOf);
  if (origin === undefined) return undefined;
  const automatic = files
    .flatMap((file) => parseBackupName(file.name) ?? parseIncrementName(file.name)?.full ?? [])
    .filter(({ clusterId }) => clusterId === origin.clusterId)
    .sort((a, b) => a.timeMs - b.timeMs);
  const near = automatic.findLast(({ timeMs }) => timeMs <= origin.timeMs) ?? automatic[0];
  return { ...origin, incarnation: near?.incarnation };
}

async function originOf(path: string): Promise<BackupName | undefined> {
  try {
    const reader = new BackupReader(path);
    reader.close();
    const { clusterId, revision, createdAt } = reader.backup;
    return { clusterId, revision, timeMs: Date.parse(createdAt) || 0 };
  } catch (error) {
    if (error instanceof KvraftError) return undefined;
    throw error;
  }
}
