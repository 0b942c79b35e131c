import { type Address, formatAddress } from "../address/address.ts";
import type { Clock, Timer } from "../env/clock.ts";
import type { ConnectFailure, Socket, SocketHandler } from "../env/net/net.ts";
import { Scope } from "../env/tasks/scope.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, emptyBytes, fromUtf8 } from "../lib/bytes.ts";
import { ByteWriter, DecodeError } from "../lib/codec.ts";
import type { Closing, LinkOptions } from "./byte-link.ts";
import { Connection, type ConnectionOwner } from "./connection.ts";
import type { SecuredDialer } from "./dial-credentials.ts";
import { type Frame, frameKind } from "./frame.ts";
import { awaitHandshakeTurn } from "./handshake-turns.ts";
import { decodeHelloReply, encodeHello, type Hello, type HelloReply, noId } from "./hello.ts";
import { acceptMessage, type ClusterKey, dialMessage, nonceBytes, type ProofExchange } from "./key-proof.ts";
import { method } from "./method.ts";
import { attemptEveryMs, attemptsMax } from "./wire-limits.ts";

/**
 * How a dial failed.
 * - `no-listener` the machine answers, and nothing listens on the port
 * - `hang-up`     the peer closed or reset the connection before it answered the hello
 * - `silence`     no answer arrived in time, or no route leads to the machine: the network may be cut
 * - `answer`      the peer answered the hello, but with a refusal or an unusable reply
 * - `credentials` one side does not accept the TLS, the certificate or the cluster key of the other
 */
export type DialFailureKind = "no-listener" | "hang-up" | "silence" | "answer" | "credentials";

/** The result of a connection attempt. `reply` is the peer's handshake reply, which may be a refusal. */
export type DialOutcome<Context> =
  | { readonly ok: true; readonly connection: Connection<Context>; readonly reply: HelloReply }
  | {
      readonly ok: false;
      readonly reason: "unreachable" | "refused";
      readonly kind: DialFailureKind;
      readonly text: string;
      readonly reply?: HelloReply;
      /** Set if the time ran out on an accepted connection with TLS, whose handshake costs both sides CPU time. */
      readonly isTlsLate?: boolean;
    };

/**
 * Connects to an address and sends the hello, the first message on a connection. Calls `done` once with the outcome, in a
 * later iteration of the event loop and at most `timeoutMs` after the dial has got its turn (handshake-turns.ts). After
 * `cancel`, `done` is not called any more. When the dial succeeds, `owner` gets the events of the connection from then on.
 */
export function dial<Context>(
  env: { readonly net: SecuredDialer; readonly clock: Clock },
  address: Address,
  hello: Hello,
  timeoutMs: number,
  owner: ConnectionOwner<Context>,
  options: LinkOptions,
  done: (outcome: DialOutcome<Context>) => void,
): { cancel(): void } {
  return new Dial(env, address, hello, timeoutMs, owner, options, done);
}

const kindOf: Record<ConnectFailure, DialFailureKind> = {
  refused: "no-listener",
  reset: "hang-up",
  unreachable: "silence",
};

class Dial<Context> implements ConnectionOwner<Context> {
  readonly #name: string;
  readonly #scope: Scope;
  readonly #hello: Hello;
  readonly #owner: ConnectionOwner<Context>;
  readonly #options: LinkOptions;
  readonly #done: (outcome: DialOutcome<Context>) => void;
  readonly #net: SecuredDialer;
  readonly #address: Address;
  /**
   * The TCP connection attempts in progress. A new attempt is started even while earlier ones are still pending. Relying on
   * the first attempt would be slow: the kernel resends a lost SYN only after 1, 3 and 7 s, and the network may recover much
   * sooner.
   */
  readonly #attempts: { cancel(): void }[] = [];
  #nextAttempt: Timer | undefined;
  #connection: Connection<Context> | undefined = undefined;
  #helloBytes = emptyBytes;
  /**
   * The handshake messages that both sides sign to prove that they know the cluster key (key-proof.ts). Undefined until the
   * server's challenge arrives. The server's signature (`proof`) is added later.
   */
  #exchange: (ProofExchange & { readonly key: ClusterKey; proof?: Bytes }) | undefined = undefined;

  constructor(
    env: { readonly net: SecuredDialer; readonly clock: Clock },
    address: Address,
    hello: Hello,
    timeoutMs: number,
    owner: ConnectionOwner<Context>,
    options: LinkOptions,
    done: (outcome: DialOutcome<Context>) => void,
  ) {
    this.#name = formatAddress(address);
    this.#scope = new Scope(env.clock);
    this.#hello = hello;
    this.#owner = owner;
    this.#options = options;
    this.#done = done;
    this.#scope.onClose(() => {
      for (const attempt of this.#attempts.splice(0)) attempt.cancel();
    });
    this.#net = env.net;
    this.#address = address;
    const begin = (): void => {
      this.#scope.after(timeoutMs, () => this.#timedOut(timeoutMs));
      this.#attempt();
    };
    if (hello.role === "client" && env.net.credentials?.tls !== undefined)
      awaitHandshakeTurn(this.#scope, this.#name, begin);
    else begin();
  }

  cancel(): void {
    if (this.#scope.isClosed) return;
    this.#scope.close();
    this.#drop("the dial was given up");
  }

  frame(connection: Connection<Context>, frame: Frame): void {
    if (this.#scope.isClosed || this.#takeKeyMessage(connection, frame)) return;
    if (frame.kind !== frameKind.helloReply) throw new DecodeError("the first frame is no answer to a hello");
    const reply = decodeHelloReply(frame.reader());
    const refusal = refusalOf(this.#hello, reply);
    const authenticationError = this.#authenticationErrorOf(connection, reply, frame.body());
    if (authenticationError !== undefined && refusal === undefined)
      return this.#distrust(`Cannot use ${this.#name}: ${authenticationError}`);
    if (refusal !== undefined) {
      this.#drop(refusal);
      const text = `${this.#name} refused the connection: ${refusal}`;
      if (authenticationError !== undefined || reply.code === "credentials") return this.#distrust(text);
      this.#finish({ ok: false, reason: "refused", kind: "answer", text, reply });
      return;
    }
    connection.establish();
    connection.owner = this.#owner;
    this.#finish({ ok: true, connection, reply });
  }

  /** A port that is shared with etcd's API refuses a certificate before it knows the protocol, and does so in HTTP. */
  began(_: Connection<Context>, bytes: Bytes): void {
    if (fromUtf8(bytes.subarray(0, 12)) !== "HTTP/1.1 403") return;
    const [, why = "check the certificate"] = /"message":"([ !#-~]{1,300})"/.exec(fromUtf8(bytes)) ?? [];
    this.#distrust(`${this.#name} refused the connection: ${why}`);
  }

  closed(_: Connection<Context>, closing: Closing): void {
    this.#unreachable("hang-up", `it closed the connection before it answered the hello: ${closing.text}`);
  }

  #attempt(): void {
    const { host, port } = this.#address;
    // If too many connection attempts are pending, cancel the second-oldest. Keep the oldest, because on a slow network it
    // may still succeed.
    if (this.#attempts.length >= attemptsMax) this.#attempts.splice(1, 1)[0]!.cancel();
    this.#nextAttempt = this.#scope.after(attemptEveryMs, () => this.#attempt());
    const attempt: { cancel(): void } = this.#net.connect(
      host,
      port,
      (socket) => this.#opened(socket, attempt),
      (reason, kind) => this.#failed(reason, kind),
    );
    this.#attempts.push(attempt);
  }

  #opened(socket: Socket, attempt: { cancel(): void }): SocketHandler {
    this.#nextAttempt?.cancel();
    for (const other of this.#attempts.splice(0)) if (other !== attempt) other.cancel();
    this.#attempts.push(attempt);
    const connection = new Connection<Context>(this.#scope.clock, socket, this, this.#options);
    this.#connection = connection;
    const { tls, serverName = this.#address.host, untrusted } = this.#net.credentials ?? {};
    const context = tls?.();
    if (context === undefined) this.#sayHello(connection);
    else {
      assert(socket.startTls !== undefined, "TLS is used only on a network that has it");
      socket.startTls(context, serverName, (failure) => {
        if (failure === undefined) return this.#sayHello(connection);
        this.#drop(failure.text);
        if (failure.isRefusal)
          this.#distrust(`Cannot use ${this.#name}: ${(failure.isUntrusted && untrusted) || failure.text}`);
        else this.#unreachable("hang-up", failure.text);
      });
    }
    return connection.link;
  }

  #sayHello(connection: Connection<Context>): void {
    const nonce = this.#net.credentials?.keys?.newNonce();
    const body = new ByteWriter(128);
    encodeHello(body, { ...this.#hello, ...(nonce && { nonce, to: this.#name }) });
    this.#helloBytes = body.view();
    connection.queue(frameKind.hello, 0, this.#helloBytes);
    connection.flush();
  }

  /**
   * Handles a frame of the cluster key authentication (key-proof.ts): answers the server's challenge, or stores the
   * server's proof to verify later. Returns false for any other frame.
   */
  #takeKeyMessage(connection: Connection<Context>, frame: Frame): boolean {
    const key = this.#net.credentials?.keys?.all[0];
    if (key === undefined || frame.kind !== frameKind.helloReply) return false;
    const body = Uint8Array.from(frame.body());
    if (this.#exchange !== undefined) {
      if (frame.method !== method.proof || this.#exchange.proof !== undefined) return false;
      this.#exchange.proof = body;
      return true;
    }
    if (frame.method !== method.challenge || body.length !== nonceBytes) return false;
    this.#exchange = { hello: this.#helloBytes, challenge: body, key };
    connection.queue(frameKind.hello, method.proof, key.sign(dialMessage(this.#exchange)));
    connection.flush();
    return true;
  }

  /** Authenticates the server's handshake reply. Returns an error text on failure, otherwise undefined. */
  #authenticationErrorOf(
    connection: Connection<Context>,
    reply: HelloReply,
    body: Bytes,
  ): string | undefined {
    const { keys, check } = this.#net.credentials ?? {};
    if (keys !== undefined) {
      const exchange = this.#exchange;
      if (!exchange?.key.hasSigned(acceptMessage(exchange, body), exchange.proof ?? emptyBytes))
        return "it has not proven that it knows the cluster key";
      connection.key = exchange.key;
    }
    return check?.(connection, reply);
  }

  /**
   * Ends the connection attempt after a failed authentication. Does not pass on the server's reply, because the reply may be
   * forged. For example, an attacker could claim that this node was removed from the cluster.
   */
  #distrust(text: string): void {
    this.#drop(text);
    this.#finish({ ok: false, reason: "refused", kind: "credentials", text });
  }

  #timedOut(timeoutMs: number): void {
    const isConnected = this.#connection !== undefined;
    this.#drop("the dial took too long");
    const why = isConnected
      ? `it accepted the connection and did not answer the hello within ${timeoutMs} ms`
      : `no answer within ${timeoutMs} ms`;
    const isTlsLate = isConnected && this.#net.credentials?.tls !== undefined;
    this.#unreachable("silence", why, isTlsLate ? { isTlsLate } : {});
  }

  #failed(why: string, failure: ConnectFailure): void {
    this.#unreachable(kindOf[failure], why);
  }

  #unreachable(kind: DialFailureKind, why: string, more: { isTlsLate?: true } = {}): void {
    this.#finish({
      ok: false,
      reason: "unreachable",
      kind,
      text: `Cannot reach ${this.#name}: ${why}`,
      ...more,
    });
  }

  #finish(outcome: DialOutcome<Context>): void {
    if (this.#scope.isClosed) return;
    this.#scope.close();
    this.#done(outcome);
  }

  #drop(text: string): void {
    this.#connection?.terminate({ cause: "closed", text });
  }
}

/**
 * Checks the server's reply to the handshake. Returns an error text for a refusal, a wrong protocol version or a wrong
 * cluster, and undefined if the connection is usable.
 */
function refusalOf(hello: Hello, reply: HelloReply): string | undefined {
  if (reply.code !== "accepted") return reply.text === "" ? `refusal "${reply.code}"` : reply.text;
  if (reply.version < hello.versionMin || reply.version > hello.versionMax)
    return `it answered with protocol version ${reply.version}, which was not offered`;
  if (hello.clusterId !== noId && reply.clusterId !== noId && hello.clusterId !== reply.clusterId)
    return `it belongs to cluster ${reply.clusterId}, ours is ${hello.clusterId}`;
  return undefined;
}
