import { type Address, formatAddress, isServerUrl } from "../lib/address.ts";
import { httpConnectionsMin, overlaps } from "./http-settings.ts";
import { readBoolean, readDuration, readListen, readPath, readSize, readWhole, readWord } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The port on which a server speaks etcd's API. */
export interface EtcdSettings {
  readonly listen: Address;
  /** The URL that the list of members names for this server. By default, its own host with the port of `listen`. */
  readonly advertise?: string;
  /** A quiet watch that asks for notices of progress gets one at this interval. */
  readonly progressIntervalMs: number;
  /** The size of the largest request that writes. */
  readonly requestBytes: number;
  readonly transactionOperations: number;
  readonly connections: number;
  /** A token of this port ends so long after its last use. */
  readonly tokenTtlMs?: number;
  /** What the Snapshot call sends. By default, a backup of kvraft. */
  readonly snapshotFormat?: "kvraft" | "etcd";
  /** Whether a data folder that `etcdutl snapshot restore` has made is imported, and etcd is kept out of the folder. */
  readonly importDataDir?: boolean;
  /** Where that import finds etcd's WAL. By default, in `member/wal`. */
  readonly walDir?: string;
}

const mebibyte = 1024 * 1024;
export const defaultTokenTtlMs = 3_600_000;

export const defaultEtcd: Omit<EtcdSettings, "listen"> = {
  progressIntervalMs: 600_000,
  requestBytes: 1.5 * mebibyte,
  transactionOperations: 128,
  connections: 4096,
};

/** Reads the section `etcd`, as `readHttp` reads its own. `taken` lists the other addresses of the server. */
export function readEtcd(file: Mapping, taken: readonly Address[]): EtcdSettings | undefined {
  const from = file.mapping("etcd");
  const keys = [
    "listen",
    "advertise",
    "progressInterval",
    "requestBytes",
    "transactionOperations",
    "connections",
    "tokenTtl",
    "snapshotFormat",
    "importDataDir",
    "walDir",
  ];
  from.allowOnly(keys, { port: "listen" });
  const listen = readListen(from, "listen", "127.0.0.1:2379");
  if (listen !== undefined && taken.some((address) => overlaps(address, listen)))
    from.problems.add(
      from.lineOf("listen"),
      "etcd.listen",
      formatAddress(listen),
      "a port that this server does not use otherwise",
    );
  if (!from.has("listen") && keys.some((key) => from.has(key)))
    from.problems.add(from.lineOf("listen"), "etcd.listen", "nothing", "HOST:PORT, such as 127.0.0.1:2379");
  const advertise = from.has("advertise") ? readUrl(from) : undefined;
  const progressIntervalMs = readDuration(
    from,
    "progressInterval",
    { min: 100, max: 86_400_000 },
    defaultEtcd.progressIntervalMs,
  );
  const requestBytes = readSize(
    from,
    "requestBytes",
    { min: 1024, max: 16 * mebibyte },
    defaultEtcd.requestBytes,
  );
  const transactionOperations = readWhole(
    from,
    "transactionOperations",
    { min: 1, max: 10_000 },
    defaultEtcd.transactionOperations,
  );
  const connections = readWhole(
    from,
    "connections",
    { min: httpConnectionsMin, max: 65_536 },
    defaultEtcd.connections,
  );
  const tokenTtlMs = readDuration(from, "tokenTtl", { min: 1000, max: 86_400_000 }, defaultTokenTtlMs);
  const migration = readMigration(from);
  if (listen === undefined || progressIntervalMs === undefined || requestBytes === undefined)
    return undefined;
  if (transactionOperations === undefined || connections === undefined) return undefined;
  return {
    listen,
    ...(advertise && { advertise }),
    progressIntervalMs,
    requestBytes,
    transactionOperations,
    connections,
    ...(from.has("tokenTtl") && tokenTtlMs !== undefined && { tokenTtlMs }),
    ...migration,
  };
}

function readMigration(from: Mapping): Pick<EtcdSettings, "snapshotFormat" | "importDataDir" | "walDir"> {
  const snapshotFormat = readWord(from, "snapshotFormat", ["kvraft", "etcd"], "kvraft");
  const importDataDir = readBoolean(from, "importDataDir", false);
  const walDir = from.has("walDir") ? readPath(from, "walDir", "") : undefined;
  if (walDir !== undefined && importDataDir === false)
    from.problems.add(from.lineOf("walDir"), "etcd.walDir", walDir, "it only with etcd.importDataDir");
  return {
    ...(snapshotFormat === "etcd" && { snapshotFormat }),
    ...(importDataDir && { importDataDir }),
    ...(walDir && { walDir }),
  };
}

function readUrl(from: Mapping): string | undefined {
  const { scalar, line, key, shown } = from.get("advertise")!;
  const url = typeof scalar === "string" ? scalar.replace(/\/$/, "") : "";
  if (isServerUrl(url) && URL.canParse(url)) return url;
  from.problems.add(line, key, shown, "a URL with a port and without a path, such as https://db1:2379");
  return undefined;
}
