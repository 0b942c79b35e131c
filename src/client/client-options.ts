import type { Clock } from "../env/clock.ts";
import type { Dialer } from "../env/net.ts";

/** How a client logs in. The client also works while users are off, so programs can get their passwords first. */
export interface LoginOptions {
  /** The name of a user. Needs `password`. The client gets and renews its tokens by itself. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** A token from `auth.login`, instead of `user` and `password`. When it ends, calls reject with `ErrUnauthenticated`. */
  readonly token?: string | undefined;
  /**
   * Whether a client without `user` and `token` logs in with the name in its TLS certificate. Default: true if the client
   * has a certificate.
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
   * With true, the client connects only to the given servers, which pass its requests on to the leader. Use it when the
   * addresses of the members cannot be reached, as behind a tunnel. Default: false.
   */
  readonly pinned?: boolean;
  /**
   * If nothing listens on any of the ports, a call rejects at once, with the code `Unreachable`. This holds only until the
   * client has reached a server, so that a running program outlasts a restart of all servers. A port whose TLS does not fit
   * the option `tls` counts as closed. Default: false.
   */
  readonly failFast?: boolean;
  /** Turns TLS on for all connections. Default: the `tls` of the configuration file. If there is none, no TLS. */
  readonly tls?: TlsOptions | undefined;
  /** The clock and the network. Tests and simulations replace them. Default: the real ones. */
  readonly env?: ClientEnv;
}

/** `ca`, `cert` and `key` are each the path of a PEM file, or its content. Files are read again for each new connection. */
export interface TlsOptions {
  /** The CAs that may sign the certificates of the servers. Default: the public CAs that the runtime trusts. */
  readonly ca?: string | Uint8Array | undefined;
  /** The certificate that the client shows. It needs `key`. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  /** Accepts every server. Anybody on the network path can then read and change everything. */
  readonly insecureSkipVerify?: boolean | undefined;
}

export interface ClientEnv {
  readonly clock: Clock;
  readonly net: Dialer;
  /** Returns a unique string on each call. Session names and lease ids are made from it. Default: `nanoid`. */
  readonly newName?: () => string;
}
