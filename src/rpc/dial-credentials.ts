import type { Dialer } from "../env/net.ts";
import type { TlsContext } from "../env/tls.ts";
import type { Connection } from "./connection.ts";
import type { HelloReply } from "./hello.ts";
import type { ClusterKeys } from "./key-proof.ts";

/** How the side that dials proves its identity, and checks the identity of the other side. */
export interface DialCredentials {
  /** Returns the context for the next dial. Absent without TLS. */
  readonly tls?: (() => TlsContext) | undefined;
  readonly keys?: ClusterKeys | undefined;
  /** Called with each authenticated answer to a hello. Returns why the answer must not be believed, or undefined. */
  readonly check?: <Context>(connection: Connection<Context>, reply: HelloReply) => string | undefined;
}

/** A network that carries credentials. Every dial on it uses them, so no caller can forget them. */
export interface SecuredDialer extends Dialer {
  readonly credentials?: DialCredentials | undefined;
}

/** Returns the same network with other credentials, or with none. */
export function withCredentials(net: Dialer, credentials: DialCredentials | undefined): SecuredDialer {
  return { connect: (...dial) => net.connect(...dial), credentials };
}
