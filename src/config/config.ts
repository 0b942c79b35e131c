import type { Address } from "../address/address.ts";
import type { Dialect } from "../lib/advice.ts";
import type { SourceKind } from "../lib/standby-status.ts";
import type { TlsRules } from "../lib/tls-rules.ts";
import type { SettingValues } from "./setting.ts";
import type { serverSettings } from "./settings.ts";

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

type Rows = typeof serverSettings;
/** The fields that the rows of a section give. settings.ts explains each. */
export type SectionValues<Name extends keyof Rows> = Rows[Name] extends { keys: infer Keys }
  ? SettingValues<Keys>
  : never;
type With<Values, Key extends keyof Values> = Values & Required<Pick<Values, Key>>;

export interface HttpSettings extends With<SectionValues<"http">, "listen" | "hosts"> {}
export interface EtcdSettings extends With<SectionValues<"etcd">, "listen"> {}
export interface BackupSettings extends With<SectionValues<"backup">, "to"> {}
export interface MembershipSettings extends SectionValues<"membership"> {}
export interface TracingSettings extends SectionValues<"tracing"> {}
export interface Timings extends SectionValues<"timings"> {}
export interface Limits extends SectionValues<"limits"> {}

export interface MetricsSettings extends With<SectionValues<"metrics">, "listen"> {
  readonly connections: number;
}

export interface History extends Omit<SectionValues<"history">, "automatic"> {
  readonly automatic?: boolean;
  /** Revisions younger than this many ms are kept regardless of `revisions`, `ageMs` and `bytes`. Only tests change it. */
  readonly leastMs: number;
}

/** The cluster that a standby follows, and how it logs in there. */
export interface StandbySettings extends Omit<SectionValues<"standby">, keyof SourceTls> {
  /** The setting `standby.of`, as messages show it. */
  readonly of: string;
  readonly kind: SourceKind;
  readonly servers: readonly Address[];
  /** Present if the source is reached with TLS. */
  readonly tls?: SourceTls | undefined;
  /** Set if the server logs in at the source with its cluster key, over the TLS that follows from the key. */
  readonly usesClusterKey?: true;
}

/** Paths of PEM files. Without `ca`, the public CAs count. */
export interface SourceTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** The configuration of a server. It lacks a section that is not given. */
export interface ServerConfig
  extends SecurityConfig,
    Omit<SettingValues<Rows>, "peerListen" | "rejoin" | "rejoinsPerDay" | "insecurePeers"> {
  /** @internal No setting: a start derives it from `etcd.dialect` and the layout of the data directory. */
  readonly dialect?: Dialect;
  readonly me: number;
  /** @internal Set with `me: hostname`, with which all machines can share one file. */
  readonly isMeByHostName?: true;
  /** A server that joins an existing cluster may list only itself. */
  readonly servers: readonly ListedServer[];
  readonly peerListen?: Address;
  /** The addresses after the first, if the setting `peerListen` is a list. */
  readonly morePeerListen?: readonly Address[];
  readonly dataDir: string;
  readonly rejoin?: { readonly perDay: number };
  readonly scrubEveryMs?: number;
  readonly timings: Timings;
  /** Whether the configuration gives the heartbeat or an election timeout, even with its default value. */
  readonly hasGivenTimings?: true;
  readonly limits: Limits;
  readonly history: History;
  readonly http?: HttpSettings;
  readonly etcd?: EtcdSettings;
  readonly metrics?: MetricsSettings;
  readonly tracing?: TracingSettings;
  readonly backup?: BackupSettings;
  readonly standby?: StandbySettings;
  readonly upgrade?: SectionValues<"upgrade">;
  readonly membership?: MembershipSettings;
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
  /** The setting `backup.keyFile`, if the file is a server's. */
  readonly backupKeyFile?: string | undefined;
}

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
 * Returns the default data directory, relative to the current directory. For the first server (`me` is 0) it is
 * `data/server1`.
 */
export function defaultDataDir(me: number): string {
  return `data/server${me + 1}`;
}
