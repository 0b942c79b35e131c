import type { Socket } from "../env/net.ts";
import type { ReloadableTls } from "../env/tls.ts";
import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import type { Connection } from "./connection.ts";
import { type Frame, frameKind } from "./frame.ts";
import type { Hello, HelloRole } from "./hello.ts";
import { acceptMessage, type ClusterKeys, dialMessage, type Exchange } from "./key-proof.ts";
import { method } from "./method.ts";

/** What a connection has to prove to a listener. */
export interface PortSecurity {
  /** Connections of `role` must use TLS. On a port for both roles, peers connect without it. */
  readonly tls?: { readonly files: ReloadableTls; readonly role: HelloRole } | undefined;
  /** Peers must prove that they know one of these keys. */
  readonly keys?: ClusterKeys | undefined;
  /** The `host:port` at which peers find this server. A proof of a key counts only in a dial to this address. */
  readonly address?: string;
}

/** Checks the credentials of the connections of one listener, before the owner of the listener hears of them. */
export class PortGuard<Context> {
  readonly #security: PortSecurity;
  readonly #exchanges = new WeakMap<Connection<Context>, Exchange>();

  constructor(security: PortSecurity) {
    this.#security = security;
  }

  /** Lets a new socket begin TLS. `rejected` is called if the handshake fails or the certificate is not accepted. */
  accept(socket: Socket, rejected: (text: string) => void): void {
    const { tls } = this.#security;
    if (tls !== undefined) socket.acceptTls?.(tls.files.context, rejected);
  }

  /** Returns why the connection lacks the credentials for this hello, or undefined. */
  problemOf({ socket }: Connection<Context>, { role, nonce, to }: Hello): string | undefined {
    const { tls, keys, address } = this.#security;
    if (tls?.role === role && socket.isEncrypted !== true)
      return role === "client"
        ? "this port uses TLS, and the client does not; give the client --cacert or the setting tls"
        : "this port uses TLS, and the dialling server does not; give all members the setting peerTls";
    if (role === "client") return undefined;
    if (tls?.role === role && socket.certificate?.isForServers !== true)
      return 'the certificate is that of a client; a member needs one from "kvraft cert server"';
    if (keys !== undefined && nonce !== undefined && to !== address)
      return `the listening server is at ${address}, not at ${to}; with a clusterKey, list each server as it lists itself`;
    if ((keys === undefined) === (nonce === undefined)) return undefined;
    const side = keys === undefined ? "listening" : "dialling";
    return `the ${side} server has no cluster key, and the other has one; give all members the same clusterKey`;
  }

  /** Sends a challenge if the sender of the hello has to prove a key. Returns whether it did. */
  challenge(connection: Connection<Context>, { role }: Hello, frame: Frame): boolean {
    const { keys } = this.#security;
    if (keys === undefined || role !== "peer") return false;
    const challenge = keys.newNonce();
    this.#exchanges.set(connection, { hello: Uint8Array.from(frame.body()), challenge });
    connection.queue(frameKind.helloReply, method.challenge, challenge);
    connection.flush();
    return true;
  }

  /** Checks the answer to the challenge. Returns why it is refused, or undefined. Throws DecodeError for another frame. */
  problemOfProof(connection: Connection<Context>, frame: Frame): string | undefined {
    const exchange = this.#exchanges.get(connection);
    if (exchange === undefined || frame.kind !== frameKind.hello || frame.method !== method.proof)
      throw new DecodeError("the frame after the challenge is no proof");
    const message = dialMessage(exchange);
    connection.key = this.#security.keys?.all.find((key) => key.hasSigned(message, frame.body()));
    if (connection.key !== undefined) return undefined;
    return "the proof of the cluster key is wrong; the first clusterKey of each member must be listed by all others";
  }

  /** Queues this side's proof for `helloReply`, if the other side has proven a key. */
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
