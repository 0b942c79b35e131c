/** Checks and reads what `etcdutl snapshot restore` has left in a directory. */

import { formatAddress, formatAddresses, parseAddress } from "../../address/address.ts";
import { isPeerless, isSocketUrl } from "../../address/member-url.ts";
import { isMemberName } from "../../address/server-name.ts";
import { ContentChecksum } from "../../backup/content-checksum.ts";
import type { SavedRow } from "../../backup/state-row.ts";
import type { Logger } from "../../config/config.ts";
import { peerAddressOf, type ServerConfig } from "../../config/config.ts";
import type { Disk } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";
import { runInSlices } from "../../env/in-slices.ts";
import { EtcdSnapshot } from "../../etcd-format/snapshot/etcd-snapshot.ts";
import { type RestoredWal, readRestoredWal } from "../../etcd-format/snapshot/restored-wal.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { replaceEtcdFiles } from "../../offline/etcd-swap.ts";
import { restoreAgain } from "../../offline/inspect.ts";
import { memberLayoutOf } from "../../offline/layout.ts";
import { restoreIntoDirectory } from "../../offline/restore.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Founders } from "../../replica/datadir/identity.ts";
import { rehearseStart } from "./preflight.ts";
import { whileAnswering } from "./preparing-ports.ts";
import { startProgress } from "./start-progress.ts";

const saveFirst =
  "Start etcd on it, stop the applications that write, and run:\n  etcdctl snapshot save etcd.db\n" +
  "Then stop etcd, move the directory away on each machine, and run there, with the flags of that member:\n" +
  "  etcdutl snapshot restore etcd.db --data-dir DIR --name NAME --initial-cluster LIST --initial-advertise-peer-urls URL " +
  "--initial-cluster-token NEW_TOKEN";

export async function importEtcdData(
  env: Env,
  config: ServerConfig,
  log: Logger,
  signal?: AbortSignal,
): Promise<void> {
  const imported = await replaceEtcdFiles(env, config, {
    check: () => void checkImportable(env.disk, config),
    fill: () => {
      rehearseStart(env, config);
      const wal = checkImportable(env.disk, config);
      return whileAnswering({ env, config, log }, () => importDatabase(env, config, wal, log, signal));
    },
  });
  log(
    "info",
    `imported ${imported} from etcd's files, which stay unused in "${memberLayoutOf(config.dataDir).imported}"`,
  );
}

/** Throws FORMAT for data of etcd that cannot be imported. Changes nothing. */
export function checkImportable(disk: Disk, config: ServerConfig): RestoredWal {
  const walDir = config.etcd?.walDir ?? memberLayoutOf(config.dataDir).wal;
  try {
    const wal = readRestoredWal(disk, walDir);
    if (wal === "missing")
      throw refusal(
        config,
        `"${walDir}" holds no WAL`,
        `Name its directory by --wal-dir (etcd.walDir). A snapshot that was only copied here has none. ${restoreAgain}`,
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
  log: Logger,
  signal: AbortSignal | undefined,
): Promise<string> {
  const founders = foundersOf(wal, config);
  const { db: path, newDb } = memberLayoutOf(config.dataDir);
  const progress = startProgress(env.clock, (line) => log("info", `importing "${path}": ${line}`), signal);
  using opened = new DisposableStack();
  const file = opened.adopt(env.disk.open(path, "read"), (each) => each.close());
  const snapshot = opened.adopt(
    new EtcdSnapshot(path, file, { scratchDirectory: newDb, isRestored: true }),
    (each) => each.close(),
  );
  const checked = await runInSlices(snapshot.check(), progress("reading"), env.clock);
  if (snapshot.appliedIndex !== wal.members.length)
    throw refusal(config, "its database and its WAL are not those of one finished restore", restoreAgain);
  snapshot.checkSizes(config.limits.keyBytes);
  if (snapshot.warning !== undefined) log("warn", snapshot.warning);
  // Checksum the content, because the restored files differ on each machine. The cluster id stands for the list of members.
  const { revision, keys, level } = checked;
  const hash = new ContentChecksum();
  const lateChecksum = () => hash.finish(new Map(Object.entries({ clusterId: wal.clusterId, revision })));
  const origin = { checksum: "", servers: formatAddresses(founders.servers), level, founders };
  await restoreIntoDirectory(
    checked,
    hashed(snapshot.rows(), hash),
    { revision, place: wal.place, origin, lateChecksum },
    { env, config: { ...config, dataDir: newDb }, progress: progress("writing") },
  );
  return `${keys} keys at revision ${revision}`;
}

function* hashed(rows: Iterable<SavedRow>, hash: ContentChecksum): Generator<SavedRow> {
  for (const row of rows) {
    hash.add(row);
    yield row;
  }
}

function foundersOf({ clusterId, members, place }: RestoredWal, config: ServerConfig): Founders {
  const own = peerAddressOf(config.servers[config.me]!);
  const hasSocket = isPeerless(config.membership) || members.some(({ peerUrl }) => isSocketUrl(peerUrl));
  if (hasSocket && members.length > 1)
    throw refusal(
      config,
      "only a cluster of one member can have a Unix socket as its peer URL",
      restoreAgain,
    );
  const servers = members.map(({ nodeId, name, peerUrl }) => {
    const address = hasSocket ? own : parseAddress(peerUrl.replace(/^https?:\/\//, ""));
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
