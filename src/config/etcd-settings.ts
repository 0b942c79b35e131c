import { type Address, isServerUrl } from "../lib/address.ts";
import { type ListenUrl, tcpUrlsOf } from "../lib/listen-url.ts";
import { unlimitedConnections } from "./connections.ts";
import { httpConnectionsMin } from "./http-settings.ts";
import { readListenUrls } from "./listen-settings.ts";
import { readBoolean, readDuration, readItems, readPath, readSize, readWhole, readWord } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** The port on which a server speaks etcd's API. */
export interface EtcdSettings {
  readonly listen: readonly ListenUrl[];
  /** kvraft's own clients use `listen`, too. The addresses in `servers` are then for members only. */
  readonly nativeClients?: true;
  /** There is no JSON gateway. */
  readonly gateway?: false;
  /** The use of a token does not prolong it. */
  readonly tokenRenewal?: false;
  /** The URL that the list of members names for this server. By default, its own host with the port of `listen`. */
  readonly advertise?: string;
  /** A quiet watch that asks for notices of progress gets one at this interval. */
  readonly progressIntervalMs: number;
  /** Further URLs, which serve only the gateway, the probes and the metrics. */
  readonly httpListen?: readonly ListenUrl[];
  /** If present, an HTTP request without TLS must name one of these hosts. They are in lower case. */
  readonly hosts?: readonly string[];
  /** The size of the largest request that writes. */
  readonly requestBytes: number;
  readonly transactionOperations: number;
  readonly connections: number;
  /** A login token of the etcd port expires this many ms after its last use. */
  readonly tokenTtlMs?: number;
  /** What the Snapshot call sends. By default, a backup of kvraft. */
  readonly snapshotFormat?: "kvraft" | "etcd";
  /** Whether `dataDir` has etcd's layout. If so, the server imports the output of `etcdutl snapshot restore` there. */
  readonly importDataDir?: boolean;
  /** Where that import finds etcd's WAL. By default, in `member/wal`. */
  readonly walDir?: string;
  /** Whether `forceNewCluster` keeps the revision, as etcd does. By default it rises as after a restore. */
  readonly keepRevision?: boolean;
  /** Whether the history stays while the quota is exceeded, as in etcd. By default it is discarded early. */
  readonly keepHistory?: boolean;
  /** Whether advice names etcd's flags and commands, and the log and the probes have what etcd's tools look for. */
  readonly dialect?: boolean;
}

const mebibyte = 1024 * 1024;
export const defaultTokenTtlMs = 3_600_000;

export const etcdRanges = {
  progressInterval: { min: 100, max: 86_400_000 },
  requestBytes: { min: 1024, max: 16 * mebibyte },
  transactionOperations: { min: 1, max: 10_000 },
  tokenTtl: { min: 1000, max: 86_400_000 },
} as const;

export const defaultEtcd: Omit<EtcdSettings, "listen"> = {
  progressIntervalMs: 600_000,
  requestBytes: 1.5 * mebibyte,
  transactionOperations: 128,
  connections: unlimitedConnections,
};

/** Reads the section `etcd`, as `readHttp` reads its own. `taken` lists the other addresses of the server. */
export function readEtcd(
  file: Mapping,
  taken: readonly Address[],
  hasTls: boolean,
): EtcdSettings | undefined {
  const from = file.mapping("etcd");
  const keys = [
    "listen",
    "httpListen",
    "hosts",
    "advertise",
    "progressInterval",
    "requestBytes",
    "transactionOperations",
    "connections",
    "tokenTtl",
    "tokenRenewal",
    "gateway",
    "nativeClients",
    "snapshotFormat",
    "importDataDir",
    "keepRevision",
    "keepHistory",
    "dialect",
    "walDir",
  ];
  from.allowOnly(keys, { port: "listen" });
  const listen = readListenUrls(from, "127.0.0.1:2379", taken, hasTls);
  if (!from.has("listen") && keys.some((key) => from.has(key)))
    from.problems.add(from.lineOf("listen"), "etcd.listen", "nothing", "HOST:PORT, such as 127.0.0.1:2379");
  const httpListen = readListenUrls(
    from,
    "127.0.0.1:2382",
    [...taken, ...tcpUrlsOf(listen)],
    hasTls,
    "httpListen",
  );
  const hosts = readItems(from, "hosts", "a list of host names", (text) => text.toLowerCase() || undefined);
  const advertise = from.has("advertise") ? readUrl(from) : undefined;
  const progressIntervalMs = readDuration(
    from,
    "progressInterval",
    etcdRanges.progressInterval,
    defaultEtcd.progressIntervalMs,
  );
  const requestBytes = readSize(from, "requestBytes", etcdRanges.requestBytes, defaultEtcd.requestBytes);
  const transactionOperations = readWhole(
    from,
    "transactionOperations",
    etcdRanges.transactionOperations,
    defaultEtcd.transactionOperations,
  );
  const connections = readWhole(
    from,
    "connections",
    { min: httpConnectionsMin, max: unlimitedConnections },
    defaultEtcd.connections,
  );
  const tokenTtlMs = readDuration(from, "tokenTtl", etcdRanges.tokenTtl, defaultTokenTtlMs);
  const switches: Partial<EtcdSettings> = {
    ...(readBoolean(from, "tokenRenewal", true) === false && { tokenRenewal: false }),
    ...(readBoolean(from, "gateway", true) === false && { gateway: false }),
    ...(readBoolean(from, "nativeClients", false) && { nativeClients: true }),
    ...(readBoolean(from, "keepHistory", false) && { keepHistory: true }),
    ...(readBoolean(from, "dialect", false) && { dialect: true }),
  };
  const migration = readMigration(from);
  if (listen === undefined || progressIntervalMs === undefined || requestBytes === undefined)
    return undefined;
  if (transactionOperations === undefined || connections === undefined) return undefined;
  return {
    listen,
    ...(httpListen && { httpListen }),
    ...(hosts && { hosts }),
    ...(advertise && { advertise }),
    progressIntervalMs,
    requestBytes,
    transactionOperations,
    connections,
    ...(from.has("tokenTtl") && tokenTtlMs !== undefined && { tokenTtlMs }),
    ...switches,
    ...migration,
  };
}

function readMigration(
  from: Mapping,
): Pick<EtcdSettings, "snapshotFormat" | "importDataDir" | "walDir" | "keepRevision"> {
  const snapshotFormat = readWord(from, "snapshotFormat", ["kvraft", "etcd"], "kvraft");
  const importDataDir = readBoolean(from, "importDataDir", false);
  const walDir = from.has("walDir") ? readPath(from, "walDir", "") : undefined;
  if (walDir !== undefined && importDataDir === false)
    from.problems.add(from.lineOf("walDir"), "etcd.walDir", walDir, "it only with etcd.importDataDir");
  return {
    ...(snapshotFormat === "etcd" && { snapshotFormat }),
    ...(importDataDir && { importDataDir }),
    ...(walDir && { walDir }),
    ...(readBoolean(from, "keepRevision", false) && { keepRevision: true }),
  };
}

function readUrl(from: Mapping): string | undefined {
  const { scalar, line, key, shown } = from.get("advertise")!;
  const url = typeof scalar === "string" ? scalar.replace(/\/$/, "") : "";
  if (isServerUrl(url) && URL.canParse(url)) return url;
  from.problems.add(line, key, shown, "a URL with a port and without a path, such as https://db1:2379");
  return undefined;
}
