import { BunDisk } from "../env/disk/bun-disk.ts";
import { refuseEtcdFolder } from "../env/disk/etcd-folder.ts";
import type { BackupStorage } from "../env/storage/storage.ts";
import { KvraftError } from "../lib/error.ts";
import { type BackupName, compareBackups, parseBackupName } from "./backup-name.ts";
import { BackupReader } from "./backup-reader.ts";

export interface ListedBackup {
  readonly name: string;
  readonly bytes: number;
  /** Undefined if the file was not read, or is no backup. */
  readonly origin: BackupName | undefined;
}

/**
 * Lists the files `*.kvraft`: by cluster, and the oldest first. A name that a person gave says nothing, so such a file is
 * read, if it is local or `downloads` is true. No content is checked.
 */
export async function listBackups(storage: BackupStorage, downloads: boolean): Promise<ListedBackup[]> {
  const found: ListedBackup[] = [];
  const mayRead = downloads || storage.folder !== undefined;
  for (const { name, bytes } of await storage.list()) {
    if (!name.endsWith(".kvraft")) continue;
    const origin = parseBackupName(name) ?? (mayRead ? await storage.withFile(name, originOf) : undefined);
    found.push({ name, bytes, origin });
  }
  if (found.length === 0 && storage.folder !== undefined)
    refuseEtcdFolder(new BunDisk(), storage.folder, "find backups in");
  const unknown = { clusterId: "", timeMs: 0, revision: 0 };
  return found.sort(
    ({ origin: a = unknown, name }, { origin: b = unknown, name: other }) =>
      a.clusterId.localeCompare(b.clusterId) || compareBackups(a, b) || name.localeCompare(other),
  );
}

/** Returns the name of the newest backup. Throws a KvraftError unless all backups are known to be of one cluster. */
export async function newestBackup(storage: BackupStorage): Promise<string> {
  const all = await listBackups(storage, true);
  const cannot = `Cannot choose a backup in "${storage.addressOf("")}"`;
  if (all.length === 0) throw new KvraftError("NOT_FOUND", `${cannot}: there is no file *.kvraft`);
  const unknown = all.find(({ origin }) => origin === undefined);
  if (unknown !== undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `${cannot}: ${JSON.stringify(unknown.name)} cannot be read, and may be the newest; move it away, or name a file`,
    );
  const newest = [...new Map(all.map(({ name, origin }) => [origin!.clusterId, name])).values()];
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
