import type { Address } from "../lib/address.ts";
import type { Dialect } from "../lib/advice.ts";
import type { TlsRules } from "../lib/tls-rules.ts";
import type { BackupSettings } from "./backup-settings.ts";
import { unlimitedConnections } from "./connections.ts";
import type { EtcdSettings } from "./etcd-settings.ts";
import type { HttpSettings } from "./http-settings.ts";
import type { MetricsSettings } from "./listen-settings.ts";
import type { MembershipSettings } from "./membership-settings.ts";
import type { StandbySettings } from "./standby-settings.ts";
import type { TracingSettings } from "./tracing-settings.ts";

/** One entry of the setting `servers`. Clients connect to the server at `host` and `port`. */
export interface ListedServer extends Address {
  /** A separate port for connections from other cluster members. If absent, members connect to `port`, as clients do. */
  readonly peerPort?: number;
  /** An optional human-readable name for the server, such as `alpha`. */
  readonly name?: string;
}

/** Returns the address at which other members connect to this server. */
export function peerAddressOf({ host, port, peerPort = port }: ListedServer): Address {
  return { host, port: peerPort };
}

/** The TLS settings of a server port. `cert`, `key`, `ca` and `crl` are paths of PEM files. */
export interface TlsConfig {
  readonly cert: string;
  readonly key: string;
  /** The CAs that may sign the certificate of the other side: the setting `tls.clientCa` or `peerTls.ca`. */
  readonly ca?: string | undefined;
  /** The path of a PEM file that holds one certificate revocation list per CA. */
  readonly crl?: string | undefined;
  readonly clientAuth: "none" | "optional" | "required";
  readonly rules?: TlsRules;
  /** If `cert` is missing or has expired, the server makes it and `key`, for so many ms. */
  readonly selfSignedMs?: number;
  /** What a member shows when it dials, if that is not `cert` and `key`. */
  readonly dialling?: { readonly cert: string; readonly key: string };
}

export interface SecurityConfig {
  /** TLS for clients. */
  readonly tls?: TlsConfig;
  /** Mutual TLS between the members. */
  readonly peerTls?: TlsConfig;
  /**
   * The files with the shared secrets that authenticate members to each other. A server authenticates itself with the first
   * secret, and accepts any of them from its peers.
   */
  readonly clusterKey?: readonly string[];
  /** Members need not authenticate, although this server uses TLS. */
  readonly insecurePeers?: true;
}

/** Whether members must prove that they belong to the cluster. */
export function authenticatesPeers({ peerTls, clusterKey }: SecurityConfig): boolean {
  return clusterKey !== undefined || peerTls?.clientAuth === "required";
}

/** The paths of the PEM files of a client. */
export interface ClientTlsConfig {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly insecureSkipVerify?: boolean | undefined;
}

/** The configuration of a server. */
export interface ServerConfig extends SecurityConfig {
  /** @internal No setting: a start derives it from `etcd.dialect` and the layout of the data directory. */
  readonly dialect?: Dialect;
  /** The position of this server in `servers`, from 0. */
  readonly me: number;
  /**
   * The servers of the cluster, this one included. The servers of a new cluster must all have the same list, in the
   * same order. A server that joins an existing cluster may list only itself.
   */
  readonly servers: readonly ListedServer[];
  /**
   * The local address to listen on; 0.0.0.0 or :: means all interfaces. If undefined, the server listens on its own address
   * from `servers`.
   */
  readonly listen?: Address;
  /**
   * The local address to listen on for connections from peers. Allowed only if this server has a `peerPort` in `servers`. If
   * undefined, the server uses its `host` and `peerPort` from that list.
   */
  readonly peerListen?: Address;
  /** The addresses after the first, if the setting `peerListen` is a list. */
  readonly morePeerListen?: readonly Address[];
  readonly metrics?: MetricsSettings;
  readonly tracing?: TracingSettings;
  /** New passwords are hashed by bcrypt with this cost, and not by argon2id. */
  readonly bcryptCost?: number;
  /** Where the log goes: `stderr`, `stdout` or paths. Default: `stderr`. */
  readonly logTo?: readonly string[];
  /** systemd hears of the start when the server can answer requests, and not when it listens. */
  readonly notifyWhen?: "ready";
  /** Undefined if the server has no HTTP port. */
  readonly http?: HttpSettings;
  /** Undefined if the server does not speak etcd's API. */
  readonly etcd?: EtcdSettings;
  /** Undefined if the server makes no backups by itself. */
  readonly backup?: BackupSettings;
  /** Makes empty servers a standby of another cluster. It never turns a primary into one. */
  readonly standby?: StandbySettings;
  /** The data folder: an absolute path, or a path relative to the current folder. */
  readonly dataDir: string;
  /** The path of the audit log, which records changes to users and members, and denied access. Absent if it is off. */
  readonly auditLog?: string;
  readonly timings: Timings;
  readonly limits: Limits;
  readonly history: History;
  readonly logLevel: LogLevel;
  /** The format of the server's log lines. Default: `text`. */
  readonly logFormat?: LogFormat | undefined;
  /** The server logs each request that takes this many ms or longer. 0 turns this off. Default: `defaultSlowRequestMs`. */
  readonly slowRequestMs?: number | undefined;
  /** For `top`, `du` and the console, a key is divided at the first of these characters that it contains. Default: `/:`. */
  readonly keySeparators?: string;
  /**
   * The highest feature level to which this server, as leader, raises the cluster. Undefined means no limit. The feature
   * level decides which commands the Raft log may contain (kv/DESIGN.md).
   */
  readonly levelMax?: number;
  /**
   * Present if the setting is given. After the last member was upgraded, the cluster waits so long before it finalizes the
   * upgrade, which ends the possibility of a rollback. Default: 7 days.
   */
  readonly upgrade?: { readonly finalizeAfterMs: number | "never" };
  /** Present if the server replaces its own member when its data folder is lost or damaged, at most `perDay` times. */
  readonly rejoin?: { readonly perDay: number };
  /**
   * Makes this server the only member of a new cluster with its data. It acts once, and again only after a start without it.
   */
  readonly forceNewCluster?: true;
  /** The time between two checks of all files. 0 means never. */
  readonly scrubEveryMs?: number;
  readonly membership?: MembershipSettings;
}

/**
 * Raft's timing settings. Invariant: tickMs <= heartbeatMs < electionMinMs < electionMaxMs, so that a leader's next
 * heartbeat is due before any follower starts an election.
 */
export interface Timings {
  /** The length of one tick in milliseconds. The Raft algorithm (src/raft) counts time in ticks. */
  readonly tickMs: number;
  /** Milliseconds between two heartbeats of a leader. */
  readonly heartbeatMs: number;
  /**
   * The range, in ms, from which each election timeout is drawn at random. A follower starts an election if it receives
   * nothing from a leader for that long.
   */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /**
   * A leader steps down when a write to its Raft log takes this many milliseconds. It may step down earlier when
   * a majority has already committed entries that this leader has not written to its disk. It hands over when its
   * writes have been much slower than those of a majority for this long.
   */
  readonly diskStallMs: number;
}

/**
 * A server's resource limits. `clientOutputBytes`, `clientBytes`, `segmentBytes` and `uncommittedBytes` must each be large
 * enough for one put with a key and value of maximum size, or the server could never accept such a put.
 */
export interface Limits {
  /** The maximum size of a key in bytes. */
  readonly keyBytes: number;
  /** The maximum size of a value in bytes. */
  readonly valueBytes: number;
  /** The maximum number of open client connections. Further connections are closed. */
  readonly connections: number;
  /**
   * The maximum number of client requests that wait for an answer, over all connections. Further requests are refused.
   */
  readonly requestsInFlight: number;
  /** The maximum bytes of replies buffered for one client that reads too slowly. Above it, the client is disconnected. */
  readonly clientOutputBytes: number;
  /**
   * The maximum number of bytes that the server buffers for the clients of one port. This counts partly received requests,
   * and replies that the clients have not read yet.
   */
  readonly clientBytes: number;
  /**
   * The size, in bytes, at which the store flushes its memtable. Unless this setting is higher than its default, the store
   * may flush earlier while it holds little data.
   */
  readonly memtableBytes: number;
  /** The size limit of a Raft log segment file, in bytes. A write that does not fit starts a new file. */
  readonly segmentBytes: number;
  /** How many of the newest entries to keep when compacting the Raft log, so that a lagging follower needs no snapshot. */
  readonly logTailEntries: number;
  /**
   * A size limit for the newest entries that log compaction keeps (see `logTailEntries`). Once the kept entries total this
   * many bytes, compaction may drop older ones, even if fewer than `logTailEntries` remain.
   */
  readonly logTailBytes: number;
  /** The interval, in log entries, at which members compare hashes of their data to detect divergence. 0 disables this. */
  readonly agreementEntries: number;
  /**
   * Backpressure: the leader refuses new commands as busy while more than this many bytes of commands are proposed but not
   * yet applied.
   */
  readonly uncommittedBytes: number;
  /** The leader refuses writes that need space while its log and store take more bytes than this. 0 means no quota. */
  readonly quotaBytes: number;
  /** The rate at which this server sends its state, to all members and backups together. */
  readonly transferBytesPerSecond: number;
}

/**
 * Limits how many old revisions stay readable. The whole cluster uses the leader's limits. When any limit is exceeded, the
 * oldest revisions are discarded, with two exceptions:
 *
 * - The revisions of the last minute are always kept.
 * - A revision that a client is still reading is kept for a limited extra time.
 */
export interface History {
  /** If false, only clients compact the history, unless the data directory is over its quota. */
  readonly automatic?: boolean;
  /** The maximum number of old revisions to keep. Each change to the database has a revision. */
  readonly revisions: number;
  /** The maximum age of the old revisions to keep, in milliseconds. */
  readonly ageMs: number;
  /** The maximum total size of the keys and values in the history, in bytes. */
  readonly bytes: number;
  /** Revisions younger than this many ms are kept regardless of `revisions`, `ageMs` and `bytes`. Only tests change it. */
  readonly leastMs: number;
}

/** Which messages a server logs. Each level includes the levels before it, so `warn` also logs errors. */
export type LogLevel = "error" | "warn" | "info" | "debug";
/** Writes one line to the server's log. */
export type Logger = (level: LogLevel, line: string) => void;

export type LogFormat = "text" | "json";

/** The configuration of a client. */
export interface ClientConfig {
  readonly servers: readonly Address[];
  /**
   * The id of the cluster: 16 hexadecimal digits. The client accepts only servers of this cluster. Undefined means any
   * cluster.
   */
  readonly clusterId: string | undefined;
  readonly timeoutMs: number;
  readonly tls?: ClientTlsConfig;
}

/** The heartbeat and the election timeouts are those of etcd. They outlast the pauses of a busy machine. */
export const defaultTimings: Timings = {
  tickMs: 10,
  heartbeatMs: 100,
  electionMinMs: 1_000,
  electionMaxMs: 2_000,
  diskStallMs: 5_000,
};

/**
 * The default timings if the configuration sets the heartbeat or an election timeout. Releases up to 0.6.0 had these
 * defaults, and settings that were chosen for them may conflict with `defaultTimings`.
 */
export const shortTimings: Timings = {
  ...defaultTimings,
  heartbeatMs: 50,
  electionMinMs: 300,
  electionMaxMs: 600,
};

export const defaultLimits: Limits = {
  keyBytes: 64 * 1024,
  valueBytes: 8 * 1024 * 1024,
  connections: unlimitedConnections,
  requestsInFlight: 65_536,
  clientOutputBytes: 32 * 1024 * 1024,
  clientBytes: 256 * 1024 * 1024,
  memtableBytes: 64 * 1024 * 1024,
  segmentBytes: 16 * 1024 * 1024,
  logTailEntries: 100_000,
  agreementEntries: 4096,
  logTailBytes: 64 * 1024 * 1024,
  uncommittedBytes: 64 * 1024 * 1024,
  quotaBytes: 0,
  transferBytesPerSecond: 256 * 1024 * 1024,
};

export const defaultHistory: History = {
  revisions: 1_000_000,
  ageMs: 3_600_000,
  bytes: 256 * 1024 * 1024,
  leastMs: 60_000,
};

export const historyMax = { revisions: 1e12, ageMs: 10 * 366 * 24 * 3_600_000, bytes: 1024 ** 4 } as const;

export const defaultRejoinsPerDay = 5;
export const defaultScrubEveryMs = 24 * 3_600_000;
export const defaultLogLevel: LogLevel = "info";
export const defaultSlowRequestMs = 500;

export const defaultTimeoutMs = 5_000;
/** The maximum size of a configuration file in bytes. The longest list of servers needs less than 1% of this. */
export const configBytesMax = 1024 * 1024;

/** The allowed range of a client's request timeout, in ms, both in the configuration file and for `--timeout`. */
export const timeoutRangeMs = { min: 1, max: 3_600_000 } as const;

/**
 * The maximum number of servers in `servers`. Each write waits for a majority, so more servers would make the cluster
 * slower and hardly any safer.
 */
export const serversMax = 15;

/**
 * Returns the default data folder, relative to the current folder. For the first server (`me` is 0) it is
 * `data/server1`.
 */
export function defaultDataDir(me: number): string {
  return `data/server${me + 1}`;
}

export const defaultFinalizeAfterMs = 7 * 24 * 3_600_000;

/** Returns the setting `upgrade.finalizeAfter` in ms, or Infinity for `never`. */
export function finalizeAfterMsOf({ upgrade }: Pick<ServerConfig, "upgrade">): number {
  const { finalizeAfterMs = defaultFinalizeAfterMs } = upgrade ?? {};
  return finalizeAfterMs === "never" ? Infinity : finalizeAfterMs;
}
