import type { ReloadableTls } from "../env/crypto/tls.ts";
import type { Socket } from "../env/net/net.ts";
import { advice, type Dialect, urlAdvice, worded } from "../lib/advice.ts";
import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { fullTlsRules } from "../lib/tls-rules.ts";
import type { Connection } from "./connection.ts";
import { type Frame, frameKind } from "./frame.ts";
import type { Hello, HelloRole } from "./hello.ts";
import {
  acceptMessage,
  type ClusterKeys,
  dialMessage,
  keyHolderServerName,
  type ProofExchange,
} from "./key-proof.ts";
import { method } from "./method.ts";

/** The authentication that a listener requires of incoming connections: TLS, a cluster key, both or neither. */
export interface PortSecurity {
  /** Requires TLS for connections with the given `role`. If clients and peers share a port, only the clients use TLS. */
  readonly tls?: { readonly files: ReloadableTls; readonly role: HelloRole } | undefined;
  /**
   * The certificate that a secure server has derived from its cluster key. With it, every connection needs TLS, and a
   * client may prove the key too.
   */
  readonly derived?: ReloadableTls | undefined;
  /** Peers must prove that they know one of these keys. */
  readonly keys?: ClusterKeys | undefined;
  /**
   * This server's `host:port` for peers. If the cluster uses a cluster key, the handshake of a peer says which address the
   * peer has dialled. This server refuses the handshake unless that address equals `address`.
   *
   * This prevents a relay attack: a peer dials an attacker, and the attacker forwards the peer's handshake to this server in
   * order to log in as that peer.
   */
  readonly address?: string;
  readonly dialect?: Dialect | undefined;
}

/** Checks TLS and the cluster key on a listener's incoming connections, before they are passed to the `ListenerOwner`. */
export class PortGuard<Context> {
  readonly #security: PortSecurity;
  readonly #exchanges = new WeakMap<Connection<Context>, ProofExchange>();

  constructor(security: PortSecurity) {
    this.#security = security;
  }

  /**
   * If this port has TLS settings, allows a new connection to start a TLS handshake. Calls `rejected` if the handshake
   * fails or the certificate is not accepted. `alpn` are the protocols that the handshake offers.
   */
  accept(
    socket: Socket,
    rejected: (text: string, canHear?: boolean) => void,
    alpn?: readonly string[],
  ): void {
    const { tls, derived } = this.#security;
    const named =
      derived && tls?.role !== "peer"
        ? { serverName: keyHolderServerName, context: derived.context }
        : undefined;
    const files = tls?.files ?? derived;
    if (files !== undefined) socket.acceptTls?.(files.context, rejected, alpn, named);
  }

  /**
   * Returns an error text if the other side's use of TLS or of a cluster key does not fit this port's settings. Example: the
   * port requires TLS, but the connection is not encrypted. Otherwise returns undefined.
   */
  problemOf({ socket }: Connection<Context>, { role, nonce, to }: Hello): string | undefined {
    const { tls, derived, keys, address } = this.#security;
    if (derived !== undefined && socket.isEncrypted !== true)
      return role === "client"
        ? `this server is secure, and the client does not use TLS; ${urlAdvice}`
        : 'this server is secure, and the dialling server is not; give all members "secure: true" and the same clusterKey';
    if (tls?.role === role && socket.isEncrypted !== true)
      return role === "client"
        ? "this port uses TLS, and the client does not; give the client --cacert or the setting tls"
        : `this port uses TLS, and the dialling server does not; ${worded(advice.samePeerTls, this.#security.dialect)}`;
    if (role === "client") return undefined;
    if (
      tls?.role === role &&
      fullTlsRules(tls.files.context.rules).verify === "name" &&
      socket.certificate?.isForMembers !== true
    )
      return 'the certificate is that of a client; a member needs one from "kvraft cert server"';
    if (keys !== undefined && nonce !== undefined && to !== address)
      return `the listening server is at ${address}, not at ${to}; with a clusterKey, list each server as it lists itself`;
    if ((keys === undefined) === (nonce === undefined)) return undefined;
    const side = keys === undefined ? "listening" : "dialling";
    return `the ${side} server has no cluster key, and the other has one; give all members the same clusterKey`;
  }

  /** Sends a random challenge if the connecting side must authenticate with a cluster key. Returns whether one was sent. */
  challenge(connection: Connection<Context>, { role, nonce }: Hello, frame: Frame): boolean {
    const { keys, derived } = this.#security;
    // A client's proof cannot be relayed, because the client has verified the derived certificate.
    const isKeyHolder = derived !== undefined && nonce !== undefined;
    if (keys === undefined || (role !== "peer" && !isKeyHolder)) return false;
    const challenge = keys.newNonce();
    this.#exchanges.set(connection, { hello: Uint8Array.from(frame.body()), challenge });
    connection.queue(frameKind.helloReply, method.challenge, challenge);
    connection.flush();
    return true;
  }

  /**
   * Checks the peer's proof that it knows a cluster key: an HMAC that covers this server's challenge. Returns an error text
   * if no cluster key matches, otherwise undefined. Throws DecodeError if `frame` is not a proof.
   */
  problemOfProof(connection: Connection<Context>, frame: Frame): string | undefined {
    const exchange = this.#exchanges.get(connection);
    if (exchange === undefined || frame.kind !== frameKind.hello || frame.method !== method.proof)
      throw new DecodeError("the peer did not answer the cluster key challenge with a proof");
    const message = dialMessage(exchange);
    connection.key = this.#security.keys?.all.find((key) => key.hasSigned(message, frame.body()));
    if (connection.key !== undefined) return undefined;
    return "the proof of the cluster key is wrong; the first clusterKey of each member must be listed by all others";
  }

  /**
   * Proves to the peer that this server knows the cluster key: queues an HMAC of the handshake, including `helloReply`. Does
   * nothing unless the peer has already proven that it knows the key.
   */
  prove(connection: Connection<Context>, helloReply: Bytes): void {
    const exchange = this.#exchanges.get(connection);
    if (exchange === undefined || connection.key === undefined) return;
    this.#exchanges.delete(connection);
    connection.queue(
      frameKind.helloReply,
      method.proof,
      connection.key.sign(acceptMessage(exchange, helloReply)),
    );
  }
}
