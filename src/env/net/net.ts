import type { Address } from "../../address/address.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Certificate, HandshakeFailure, NamedContext, TlsContext } from "../crypto/tls.ts";

/** The idle time (ms) before TCP keepalive probes start. They detect a machine that died without closing its connections. */
export const keepAliveMs = 15_000;

/** The callbacks for a socket's events. None is called from inside a call to one of the socket's methods. */
export interface SocketHandler {
  /** Called with received bytes. The buffer is not reused, so the handler may keep it without copying. */
  data(bytes: Bytes): void;
  /** Called after a partial `write`, once the socket can accept more bytes. */
  drain(): void;
  /** The other side has ended its stream and sends nothing more. It may still read. */
  ended(): void;
  /** The connection is closed. No other event follows. */
  closed(reason: string): void;
}

/** A connected byte stream. */
export interface Socket {
  /** The address of the other side as `host:port`, for the log. */
  readonly remote: string;
  /**
   * Sends the bytes of [from, to), by default all. Returns how many bytes the socket has accepted: all, fewer, or -1
   * when the socket is closed. The socket keeps no reference to `bytes`.
   */
  write(bytes: Bytes, from?: number, to?: number): number;
  /** Half-closes the connection: sends FIN after all written bytes. The other side may continue to send. */
  shutdown(): void;
  /**
   * Stops reading until `resume`, so that TCP backpressure eventually blocks the sender. The handler may still get `data`
   * for bytes that were already read, but gets no `ended` until `resume`.
   */
  pause?(): void;
  resume?(): void;
  /**
   * Makes TCP's keep-alive wait out a network outage of two minutes. By default it gives up within seconds, and its reset is
   * lost in the outage. That suits only a protocol in which the other side sends pings, and so notices the loss by itself.
   */
  outlastOutages?(): void;
  /** Closes the connection at once. Written bytes may be lost. */
  terminate(): void;
  /**
   * Starts a TLS handshake as the client, and verifies that the server's certificate is for `host`. Write nothing before
   * `done` is called. After a failure, call `terminate`. Absent if this implementation does not support TLS.
   */
  startTls?(context: TlsContext, host: string, done: (failure?: HandshakeFailure) => void): void;
  /**
   * Performs the server side of a TLS handshake, without a timeout.
   *
   * - If the peer sends plaintext instead, the socket's handler receives the plaintext. So check `isEncrypted`.
   * - If the handshake or the certificate check fails, calls `rejected` and delivers no data. The caller may then write an
   *   error message, and must close the socket. `canHear` says that only the certificate has failed.
   * - `protocols` are offered by ALPN, the preferred one first.
   * - `named` takes the place of `context` for a peer that asks for its server name. Such a peer is offered no `protocols`.
   */
  acceptTls?(
    context: TlsContext,
    rejected: (text: string, canHear?: boolean) => void,
    protocols?: readonly string[],
    named?: NamedContext,
  ): void;
  /** Delivers the data of a rejected client after all, for a protocol in which only a request can get an error. */
  hearRejected?(): void;
  /**
   * True for an in-memory connection from this process's HTTP server. The client certificate is not checked on such a
   * connection, because the HTTP server does that check itself.
   */
  readonly isInProcess?: boolean;
  /** Whether a TLS handshake has succeeded. */
  readonly isEncrypted?: boolean;
  /** Whether the peer has asked for the server name of `named` in `acceptTls`. */
  readonly isNamed?: boolean;
  /** The protocol that the TLS handshake has chosen by ALPN. */
  readonly protocol?: string | undefined;
  /** The certificate of the other side, only if it was verified. */
  readonly certificate?: Certificate | undefined;
}

export interface Acceptor {
  /** The port being listened on. If port 0 was requested, this is the port that the system chose. */
  readonly port: number;
  /** Accepts no more connections. Existing connections stay open. */
  close(): void;
}

/**
 * The reason why an attempt to connect failed.
 *
 * - `refused`: the machine answered that nothing listens on the port.
 * - `reset`: the machine answered, but the connection broke before it was complete. This happens when a process ends
 *   before it accepts the connection.
 * - `unreachable`: any other reason, such as a broken network. Something may still listen on the port.
 */
export type ConnectFailure = "refused" | "reset" | "unreachable";

/** The IP addresses of the host names on which a server listens. */
export interface OwnNames {
  /** Looks up the names of `ports`, and `hosts`, which the server only dials. Never rejects. */
  lookUp(ports: readonly Address[], hosts: readonly string[]): Promise<void>;
  /** Returns the IP addresses on which `listen` listens for this address; none for a name that is unknown. */
  addressesOf(address: Address): readonly string[];
}

export interface Net extends Dialer {
  /** A simulation has none. */
  readonly ownNames?: OwnNames | undefined;
  /**
   * Listens on an address. A name other than `localhost` must have been looked up by `ownNames`, and stands for each of its
   * addresses that this machine has. Throws a KvraftError (IO_ERROR or NO_ADDRESS) with the address when this is not
   * possible.
   */
  listen(host: string, port: number, accept: (socket: Socket) => SocketHandler): Acceptor;
  /** Like `listen`, on a Unix socket. Replaces a socket that an earlier process has left. A simulation has none. */
  listenOnPath?(path: string, accept: (socket: Socket) => SocketHandler): Acceptor;
}

/** Opens outgoing connections. This is the only part of `Net` that a client needs. */
export interface Dialer {
  /**
   * Starts to connect, and later calls either `opened` or `failed`, unless `cancel` is called first. Has no timeout except
   * the operating system's, so callers should set their own.
   */
  connect(
    host: string,
    port: number,
    opened: (socket: Socket) => SocketHandler,
    failed: (reason: string, kind: ConnectFailure) => void,
  ): { cancel(): void };
}
