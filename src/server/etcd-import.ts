/**
 * The setting `etcd.importDataDir`. An import counts once `member` has its new name. Until then etcd may run in the folder,
 * so each start checks etcd's files and imports them anew.
 */
import { ContentChecksum } from "../backup/content-checksum.ts";
import { lockForRestore, prepareFolder } from "../backup/restore.ts";
import { type LogLevel, peerAddressOf, type ServerConfig } from "../config/config.ts";
import type { Disk } from "../env/disk/disk.ts";
import { guardName, refuseEtcdFolder } from "../env/disk/etcd-folder.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import type { Env } from "../env/env.ts";
import { openImportProbes } from "../etcd/import-probes.ts";
import { EtcdSnapshot } from "../etcd/snapshot/etcd-snapshot.ts";
import { type RestoredWal, readRestoredWal } from "../etcd/snapshot/restored-wal.ts";
import { formatAddress, formatAddresses, parseAddress } from "../lib/address.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import { isMemberName } from "../lib/server-name.ts";
import type { NodeId } from "../raft/types.ts";
import { type Founders, isStarted, readIdentity } from "../replica/folder/identity.ts";

type Log = (level: LogLevel, line: string) => void;

const importedName = "member.imported";
const guardText =
  "This is a data directory of kvraft. etcd needs a folder of this name, so this file keeps it from starting here with\n" +
  'stale data or none. To go back to etcd, run "kvraft snapshot save FILE --format etcd" and "etcdutl snapshot restore".\n';
/** Signals, and the messages to systemd, need turns of the event loop. */
const turnMs = 50;
const progressEveryMs = 5_000;
const restoreAgain =
  'Move the directory away, and run "etcdutl snapshot restore FILE --data-dir DIR" with the flags of this member';
const saveFirst =
  "Start etcd on it, stop the programs that write, and run:\n  etcdctl snapshot save etcd.db\n" +
  "Then stop etcd, move the directory away on each machine, and run there, with the flags of that member:\n" +
  "  etcdutl snapshot restore etcd.db --data-dir DIR --name NAME --initial-cluster LIST --initial-advertise-peer-urls URL";

/** Imports what `etcdutl snapshot restore` has left in the data folder, and bars etcd from it. Throws a KvraftError. */
export async function takeOverEtcdFolder(
  env: Env,
  config: ServerConfig,
  log: Log,
  signal?: AbortSignal,
): Promise<void> {
  const [{ disk }, { dataDir }] = [env, config];
  const member = `${dataDir}/${guardName}`;
  const hasEtcdData = disk.exists(`${member}/.`);
  checkTakeOver(disk, config);
  if (!hasEtcdData && disk.exists(member)) return;
  if (!hasEtcdData && disk.exists(`${dataDir}/identity`))
    log("warn", `The file "${member}" was missing. The data of this member lies beside it, and stays in use`);
  disk.createFolder(dataDir, "private");
  const lock = lockForRestore(env, dataDir);
  try {
    if (hasEtcdData) {
      const wal = checkImportable(disk, config);
      const probes = config.metrics && openImportProbes(env, config.metrics, log);
      const imported = await importDatabase(env, config, wal, log, signal).finally(() => probes?.close());
      // etcd may have been started meanwhile.
      checkImportable(disk, config);
      disk.rename(member, `${dataDir}/${importedName}`);
      disk.syncFolder(dataDir);
      log("info", `imported ${imported} from etcd's files, which stay in "${dataDir}/${importedName}"`);
    }
    replaceFile(disk, dataDir, guardName, toUtf8(guardText));
  } finally {
    lock.release();
  }
}

/** Throws FORMAT for data of etcd that cannot be imported. Changes nothing. */
export function checkTakeOver(disk: Disk, config: ServerConfig): void {
  const { dataDir, etcd } = config;
  if (disk.exists(`${dataDir}/${guardName}/.`)) return void checkImportable(disk, config);
  if ([guardName, "identity"].some((name) => disk.exists(`${dataDir}/${name}`))) return;
  refuseEtcdFolder(disk, dataDir, "use");
  if (etcd?.walDir !== undefined && disk.list(etcd.walDir).some((name) => name.endsWith(".wal")))
    throw refusal(
      config,
      `it is empty, but "${etcd.walDir}" holds a WAL`,
      "Correct the paths, or move that WAL away",
    );
}

function checkImportable(disk: Disk, config: ServerConfig): RestoredWal {
  const { dataDir, etcd } = config;
  const identity = readIdentity(disk, dataDir);
  const hasOwnData =
    identity === undefined
      ? ["store", "log"].some((name) => disk.list(`${dataDir}/${name}`).length > 0)
      : isStarted(identity) || identity.origin?.founders === undefined;
  if (hasOwnData || disk.exists(`${dataDir}/${importedName}`))
    throw refusal(
      config,
      'it holds data of kvraft, and also etcd\'s folder "member"',
      "To go on with the data of kvraft, move that folder away. To import it, move all else away",
    );
  const walDir = etcd?.walDir ?? `${dataDir}/member/wal`;
  try {
    const wal = readRestoredWal(disk, walDir);
    if (wal === "missing")
      throw refusal(
        config,
        `"${walDir}" holds no WAL`,
        "Name its folder by --wal-dir (etcd.walDir), or restore again",
      );
    if (wal === "used")
      throw refusal(
        config,
        "etcd has run in it, so writes may be only in its WAL or on another member",
        saveFirst,
      );
    return wal;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw refusal(config, `the WAL in "${walDir}" cannot be used: ${error.message}`, restoreAgain);
  }
}

/** Returns what was imported, in words. */
async function importDatabase(
  env: Env,
  config: ServerConfig,
  wal: RestoredWal,
  log: Log,
  signal: AbortSignal | undefined,
): Promise<string> {
  const founders = foundersOf(wal, config);
  const path = `${config.dataDir}/member/snap/db`;
  let dueMs = 0;
  const tell = (stage: string, { done, total }: ExaminationProgress): void => {
    signal?.throwIfAborted();
    if (env.clock.monotonicMs() < dueMs) return;
    dueMs = env.clock.monotonicMs() + progressEveryMs;
    log("info", `importing "${path}": ${stage}, ${Math.floor((100 * done) / Math.max(1, total))} %`);
  };
  const inTurns = async <Result>(
    stage: string,
    steps: Generator<ExaminationProgress, Result>,
  ): Promise<Result> => {
    using own = steps;
    for (let turnEndsMs = 0; ; ) {
      const step = own.next();
      if (step.done) return step.value;
      if (env.clock.monotonicMs() < turnEndsMs) continue;
      await new Promise<void>((resume) => env.clock.soon(resume));
      tell(stage, step.value);
      turnEndsMs = env.clock.monotonicMs() + turnMs;
    }
  };
  using opened = new DisposableStack();
  const file = opened.adopt(env.disk.open(path, "read"), (each) => each.close());
  const snapshot = opened.adopt(new EtcdSnapshot(path, file, config.dataDir), (each) => each.close());
  const checked = await inTurns("reading", snapshot.check());
  if (snapshot.appliedIndex !== wal.members.length)
    throw refusal(config, "its database and its WAL are not those of one finished restore", restoreAgain);
  snapshot.checkSizes(config.limits.keyBytes);
  // The files differ on each machine, so the servers compare their content. The cluster id follows from the members.
  const { revision, keys, level } = checked;
  const hash = await inTurns("hashing", hashRows(snapshot, keys));
  const checksum = hash.finish(new Map(Object.entries({ clusterId: wal.clusterId, revision })));
  const origin = { checksum, servers: formatAddresses(founders.servers), level, founders };
  await prepareFolder(
    checked,
    snapshot.rows(),
    { revision, place: wal.place, origin },
    { env, config, progress: (progress) => tell("writing", progress) },
  );
  return `${keys} keys at revision ${revision}`;
}

function* hashRows(snapshot: EtcdSnapshot, total: number): Generator<ExaminationProgress, ContentChecksum> {
  const hash = new ContentChecksum();
  let done = 0;
  for (const row of snapshot.rows()) {
    hash.add(row);
    if ("key" in row) done++;
    yield { done, total };
  }
  return hash;
}

function foundersOf({ clusterId, members, place }: RestoredWal, config: ServerConfig): Founders {
  const own = peerAddressOf(config.servers[config.me]!);
  const servers = members.map(({ nodeId, name, peerUrl }) => {
    const address = parseAddress(peerUrl.replace(/^https?:\/\//, ""));
    if (address === undefined)
      throw refusal(config, `the peer URL ${peerUrl} has no host and port`, restoreAgain);
    return { nodeId: nodeId as NodeId, ...address, ...(isMemberName(name) && { name }) };
  });
  const { name, peerUrl } = members[place]!;
  if (servers.length > 1 && servers[place]!.port !== own.port)
    throw refusal(
      config,
      `it was restored for ${name} at ${peerUrl}, and peers find this server at ${formatAddress(own)}`,
      restoreAgain,
    );
  return { clusterId, servers };
}

function refusal({ dataDir }: ServerConfig, why: string, wayOut: string): KvraftError {
  return new KvraftError("FORMAT", `Cannot import the data of etcd in "${dataDir}": ${why}. ${wayOut}`);
}
