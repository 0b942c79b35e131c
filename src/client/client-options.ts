import type { Clock } from "../env/clock.ts";
import type { Dialer } from "../env/net/net.ts";

/**
 * A password or a token, or a function that gives it. The client calls it for its first login, and again after each
 * refusal. So the secret can change while the application runs.
 */
export type Secret = string | (() => string | Promise<string>);

/**
 * How a client logs in. These options are harmless while the cluster has authentication disabled, so you can configure all
 * clients before you enable it.
 */
export interface LoginOptions {
  /** The user name to log in with. Requires `password`. The client logs in again automatically when its login expires. */
  readonly user?: string | undefined;
  readonly password?: Secret | undefined;
  /**
   * A token from `auth.login`, used instead of `user` and `password`. Once it expires, calls reject with
   * `ErrUnauthenticated`, unless a function gives a new one.
   */
  readonly token?: Secret | undefined;
  /**
   * Whether to log in as the user named in the client's TLS certificate. Ignored if `user` or `token` is given. Default:
   * true if the client has a certificate.
   */
  readonly usesCertificate?: boolean | undefined;
}

export interface KVClientOptions extends LoginOptions {
  /**
   * The time limit of a call, in ms. Each call can override it. Default: the `timeout` of the configuration file. If
   * there is none, 5000.
   */
  readonly timeoutMs?: number;
  /**
   * The id of the cluster, 16 hexadecimal digits. The client uses no other cluster. Default: the `clusterId` of
   * the configuration file. If there is none, the cluster of the first server that answers.
   */
  readonly clusterId?: string;
  /**
   * If true, the client connects only to the given servers, which forward its requests to the leader. Use it when the
   * members' own addresses are unreachable, for example when you connect through a tunnel. Default: false.
   */
  readonly pinned?: boolean;
  /**
   * If true, a call does not retry when every server either has a closed port or has TLS settings that do not match the
   * client's. The call rejects with `Unreachable` instead. With "tls", it does so only if at least one server has such TLS
   * settings, and otherwise waits for servers that are starting. Default: false.
   *
   * The option applies only until the client first connects to a server. After that, calls retry as usual, so that a running
   * application survives a restart of all servers.
   */
  readonly failFast?: boolean | "tls";
  /** @internal The addresses are defaults, so the client expects no server at those that are no members. */
  readonly guessesServers?: boolean;
  /** @internal The client serves one short command, so it shortens a search for a second cluster that would time out. */
  readonly endsSoon?: boolean;
  /** @internal Makes all reads stale reads, also of versions, changes and users. It gets the age of each answer's data. */
  readonly readsStale?: (ageMs: number | "unknown") => void;
  /** Enables TLS for all connections. Default: the `tls` of the configuration file. If there is none, no TLS. */
  readonly tls?: TlsOptions | undefined;
  /** The clock and the network. Tests and simulations replace them. Default: the real ones. */
  readonly env?: ClientEnv;
}

/** `ca`, `cert` and `key` are each the path of a PEM file, or its content. Files are read again for each new connection. */
export interface TlsOptions {
  /** The CAs that may sign the certificates of the servers. Default: the public CAs that the runtime trusts. */
  readonly ca?: string | Uint8Array | undefined;
  /** The client's own certificate, which it presents to the servers. Requires `key`. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  /** Skips verifying the servers' certificates. An attacker on the network path can then read and change all traffic. */
  readonly insecureSkipVerify?: boolean | undefined;
}

/** The network of a client. Only kvraft implements it, so that sockets and TLS stay out of the public types. */
interface ClientNet {
  /** @internal */
  connect: Dialer["connect"];
}

export interface ClientEnv {
  readonly clock: Clock;
  readonly net: ClientNet;
  /** Returns a unique string on each call. Session names and lease ids are made from it. Default: a random one. */
  readonly newName?: () => string;
  /** Returns the value of the key of a lock, which tells who holds it. Without this function, the value is empty. */
  readonly holder?: () => string;
}
