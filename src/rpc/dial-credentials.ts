import type { TlsContext } from "../env/crypto/tls.ts";
import type { Dialer } from "../env/net/net.ts";
import type { Connection } from "./connection.ts";
import type { HelloReply } from "./hello.ts";
import type { ClusterKeys } from "./key-proof.ts";

/** How the side that dials proves its identity, and checks the identity of the other side. */
export interface DialCredentials {
  /** Returns the current TLS certificates and settings; called for each new connection. Absent if TLS is off. */
  readonly tls?: (() => TlsContext) | undefined;
  readonly keys?: ClusterKeys | undefined;
  /** The name that the server's certificate must have. Default: the host that is dialled. */
  readonly serverName?: string;
  /** What it means if the server's certificate is not trusted, in place of the general explanation. */
  readonly untrusted?: string;
  /**
   * An extra check of the server's handshake reply, run after the TLS and cluster key checks. Returns an error text to
   * reject the server, or undefined to accept it.
   */
  readonly check?: <Context>(connection: Connection<Context>, reply: HelloReply) => string | undefined;
}

/** A `Dialer` with credentials attached. `dial` applies them to every connection, so callers cannot forget to pass them. */
export interface SecuredDialer extends Dialer {
  readonly credentials?: DialCredentials | undefined;
}

/** Returns a dialer that connects through `net`, but uses `credentials` instead of any that `net` has. */
export function withCredentials(net: Dialer, credentials: DialCredentials | undefined): SecuredDialer {
  return { connect: (...dial) => net.connect(...dial), credentials };
}
