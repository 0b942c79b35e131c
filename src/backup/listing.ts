import { BunDisk } from "../env/disk/bun-disk.ts";
import { refuseEtcdDirectory } from "../env/disk/etcd-directory.ts";
import { ArchivedFile, type BackupStorage, KeyMissing, type StoredFile } from "../env/storage/storage.ts";
import { KvraftError } from "../lib/error.ts";
import {
  type BackupName,
  clusterKeyOf,
  compareMoments,
  formatBackupName,
  parseBackupName,
} from "./backup-name.ts";
import { BackupReader } from "./backup-reader.ts";
import { listChains } from "./chain/chain-list.ts";
import { type Chain, chainsOf } from "./chain/chains.ts";
import { type ChainChoice, causeOf } from "./chain/choice.ts";
import { parseIncrementName } from "./chain/increment-name.ts";
import type { Rival } from "./chain/lineage.ts";
import { FileHeads } from "./file-heads.ts";

export interface ListedBackup {
  readonly name: string;
  readonly bytes: number;
  /** Undefined if the file was not read, or is no backup. */
  readonly origin: BackupName | undefined;
  /** Why the file was not read. */
  readonly isArchived?: true;
  readonly keyMissing?: KeyMissing;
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
  const { files, abridged } = await listChains(storage);
  const found: ListedBackup[] = [];
  const mayRead = downloads || storage.directory !== undefined;
  for (const { name, bytes } of files) {
    if (!name.endsWith(".kvraft")) continue;
    try {
      const origin = parseBackupName(name) ?? (mayRead ? await readOrigin(storage, name, files) : undefined);
      found.push({ name, bytes, origin });
    } catch (error) {
      if (error instanceof ArchivedFile) found.push({ name, bytes, origin: undefined, isArchived: true });
      else if (error instanceof KeyMissing) found.push({ name, bytes, origin: undefined, keyMissing: error });
      else throw error;
    }
  }
  if (found.length === 0 && storage.directory !== undefined)
    refuseEtcdDirectory(new BunDisk(), storage.directory, "find backups in");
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
  return { backups: found, chains: chainsOf([...files, ...found], abridged) };
}

/** Throws a KvraftError if a file outside of cold storage cannot be read, because it may be the newest backup. */
export function checkOrigins(storage: BackupStorage, backups: readonly ListedBackup[]): void {
  const unknown = backups.find(({ origin, isArchived }) => origin === undefined && !isArchived);
  if (unknown?.keyMissing !== undefined) throw unknown.keyMissing;
  if (unknown !== undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot ${choosingIn(storage)}: ${JSON.stringify(unknown.name)} cannot be read, and may be the newest; ` +
        "move it away, or name a file",
    );
}

function choosingIn(storage: BackupStorage): string {
  return `choose a backup in "${storage.addressOf("")}"`;
}

/** Returns the name of the newest backup. Rejects with a KvraftError unless all are known to be of one history. */
export async function newestBackup(
  storage: BackupStorage,
  { backups, chains }: BackupListing,
  choice: ChainChoice,
): Promise<string> {
  const action = choosingIn(storage);
  const all = backups.filter(({ isArchived }) => !isArchived);
  if (all.length === 0) throw new KvraftError("NOT_FOUND", `Cannot ${action}: there is no file *.kvraft`);
  checkOrigins(storage, all);
  const alone = ({ name, origin }: ListedBackup) => chainsOf([{ name, bytes: 0, origin }]);
  const clusters = [...Map.groupBy(all, ({ origin }) => clusterKeyOf(origin!)).values()].map((each) =>
    each.flatMap(alone),
  );
  // The increments can show that two full backups are of different histories.
  const withIncrements = (chain: Chain) => chains.find(({ name }) => name === chain.name) ?? chain;
  const [meant, rivals]: [Chain[], Rival[]] = [[], []];
  for (const own of clusters) {
    const newest = await choice.lineage.newestOf(own);
    const found = await choice.lineage.rivalsOf(withIncrements(newest), own.map(withIncrements));
    rivals.push(...found.filter(({ chain }) => chain.name !== newest.name));
    meant.push(newest, ...own.filter(({ name }) => rivals.some(({ chain }) => chain.name === name)));
  }
  if (meant.length === 1) return meant[0]!.name!;
  const cause = clusters.length > 1 ? `they are of ${clusters.length} clusters` : causeOf(rivals);
  throw await choice.question(
    action,
    cause,
    meant.map((chain) => ({ chain, name: chain.name! })),
  );
}

/** Returns the chains of the automatic backups and of the file `name`, if that is a backup. No other file is read. */
export async function chainsBeside(storage: BackupStorage, name: string): Promise<readonly Chain[]> {
  if (parseIncrementName(name) !== undefined) return (await listBackups(storage, true)).chains;
  const { files, abridged } = await listChains(storage);
  const origin = parseBackupName(name) ?? (await readOrigin(storage, name, files));
  // If the named file is a renamed copy of an automatic backup, it replaces that backup in the chain.
  const others = files.filter((file) => file.name !== (origin && formatBackupName(origin)));
  return chainsOf([...others, { name, bytes: 0, origin }], abridged);
}

/**
 * Reads the cluster and moment of a backup from the file. Only automatic backups record an incarnation, so any other file
 * gets that of its cluster's last automatic backup before it.
 */
async function readOrigin(
  storage: BackupStorage,
  name: string,
  files: readonly StoredFile[],
): Promise<BackupName | undefined> {
  const head = await new FileHeads(async () => storage).find(name);
  if (head?.writer !== undefined) {
    const { clusterId, revision, timeMs, writer } = head;
    return { clusterId: clusterId!, incarnation: writer.incarnation, revision, timeMs };
  }
  // A backup that was dumped and loaded again may have its metadata anywhere.
  const origin = head
    ? { clusterId: head.clusterId!, revision: head.revision, timeMs: head.timeMs }
    : await storage.withFile(name, originOf).catch((error: unknown) => {
        if (!(error instanceof KvraftError) || error.code !== "CORRUPTION") throw error;
      });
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
