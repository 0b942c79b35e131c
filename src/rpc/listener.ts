import type { Clock, Timer } from "../env/clock.ts";
import { beginsTls } from "../env/crypto/tls.ts";
import type { Acceptor, Net, Socket, SocketHandler } from "../env/net/net.ts";
import { Scope, Task } from "../env/tasks/scope.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteWriter, DecodeError } from "../lib/codec.ts";
import type { Closing, LinkOptions } from "./byte-link.ts";
import { Connection, type ConnectionOwner } from "./connection.ts";
import { type Frame, frameKind } from "./frame.ts";
import {
  commonVersion,
  decodeHello,
  encodeHelloReply,
  type Hello,
  type HelloReply,
  type HelloRole,
  noId,
  protocolVersionMax,
  protocolVersionMin,
  type RefusalCode,
} from "./hello.ts";
import { KeepAlive } from "./keep-alive.ts";
import { Account, type Ledger } from "./memory/ledger.ts";
import { PortGuard, type PortSecurity } from "./port-guard.ts";
import { beginsHttp1, ProtocolSwitch } from "./protocol-switch.ts";
import { RateLimitedLog } from "./rate-limited-log.ts";
import { ReadBudget, type ReadBudgetOptions } from "./read-budget.ts";
import {
  clientBytesMax,
  clientConnectionsMax,
  collectAfterMs,
  collections,
  frameProgressBytesMin,
  frameProgressMs,
  helloTimeoutMs,
  memberBytesMax,
  otherConnectionsMax,
} from "./wire-limits.ts";

/**
 * The reply to a handshake, as `ListenerOwner.greet` returns it. The listener adds the protocol version. Omitted fields are
 * sent empty, or as 0.
 */
export type Greeting = {
  readonly refusal?: { readonly code: RefusalCode; readonly text: string };
  /**
   * True if the node id in the handshake belongs to a cluster member. The connections of members share one memory limit. All
   * other connections share the memory limit for clients.
   */
  readonly isMember?: boolean;
} & Omit<HelloReply, "code" | "text" | "version" | Optional> &
  Partial<Pick<HelloReply, Optional>>;
type Optional = "timeMs" | "bootId" | "servers" | "start";

/** The wording for each role in error messages. */
const nouns: Readonly<Record<HelloRole, string>> = { peer: "members of the cluster", client: "clients" };

/** The callbacks of a `Listener`. `frame` and `closed` are called only for connections that `greet` has accepted. */
export interface ListenerOwner<Context> extends ConnectionOwner<Context> {
  /**
   * Returns the answer to a hello, the first message on a connection. The listener has already checked its version and role.
   * This method may set `connection.context`, but must not send anything itself.
   */
  greet(hello: Hello, connection: Connection<Context>): Greeting;
  /** Logs that a connection was refused, or was closed for invalid input or for exceeding a limit. */
  log(line: string): void;
}

/** Takes the connections of HTTP/1.1 and HTTP/2 that arrive at a native port. */
export interface HttpAcceptor {
  /** Returns the protocols that a TLS handshake offers, the preferred one first. */
  alpn(): readonly string[];
  /** Must refuse the socket if there is a `problem`, or if it lacks the TLS that the port's clients need. */
  accept(socket: Socket, problem: string | undefined, alpn: readonly string[]): SocketHandler;
}

export interface ListenerOptions {
  /** Without a host, the listener opens no port, and gets its connections through `accept`. */
  readonly host?: string;
  /** 0 lets the system choose a port. */
  readonly port?: number;
  /** The roles (peer, client) that may connect to this port. */
  readonly roles: readonly HelloRole[];
  /**
   * The `host:port` of the server's other listener, if clients and peers use separate ports. A client or peer that connects
   * to the wrong port gets an error that names this address.
   */
  readonly otherRoleAddress?: string;
  /** The TLS and cluster key requirements of this port. Default: no TLS, and any process may connect as a peer. */
  readonly security?: PortSecurity;
  /** The whole response to a request of HTTP/1, if the port does not speak HTTP. Default: the connection is dropped. */
  readonly httpRefusal?: Bytes;
  readonly helloTimeoutMs?: number;
  /** Returns how many clients may be connected. This is a function because the number may change while the server runs. */
  readonly clientConnectionsMax?: () => number;
  /**
   * Returns how many connections may be open in total: those of clients, those of peers, and those whose first message
   * (the hello) was not accepted yet.
   */
  readonly connectionsMax?: () => number;
  /** Called after each new connection. */
  readonly accepted?: () => void;
  readonly outputBytesMax?: number;
  /** Limits how much input from clients is processed per iteration of the event loop. Default: no limit. */
  readonly clientShare?: ReadBudgetOptions;
  /**
   * Limits how much input the listener reads from peers in one iteration of the event loop. Peers need a limit too, because
   * a client could otherwise escape the limit for clients by claiming to be a peer.
   */
  readonly peerShare?: ReadBudgetOptions;
  /** The maximum number of bytes of memory for all clients of this port. */
  readonly clientBytesMax?: number;
  /**
   * The memory budget that the clients of all ports share. Members are exempt, so that no client can get them disconnected.
   */
  readonly ledger?: Ledger;
  /** Runs the garbage collector. */
  readonly collect?: () => void;
  readonly closeGraceMs?: number;
}

/**
 * Listens on a port, performs the handshake with each new connection, and passes the frames that follow to a
 * `ListenerOwner`. A connection that sends invalid bytes is closed, with at most one log line. The constructor throws the
 * errors of `Net.listen`.
 */
export class Listener<Context = unknown> {
  /** How many connections were dropped or refused for lack of room. */
  limitHits = 0;
  /** Set if the port also speaks HTTP. */
  http: HttpAcceptor | undefined = undefined;
  readonly #env: { readonly net: Net; readonly clock: Clock };
  readonly #options: ListenerOptions;
  readonly #linkOptions: LinkOptions;
  readonly #owner: ListenerOwner<Context>;
  readonly #acceptor: Acceptor | undefined;
  readonly #guard: PortGuard<Context>;
  /**
   * All open connections, each with the timer of its handshake timeout. The timer is undefined after a successful
   * handshake.
   */
  readonly #connections = new Map<Connection<Context>, Timer | undefined>();
  /** Connections whose hello (the first message) has not arrived or was not accepted, the oldest first. */
  readonly #unaccepted = new Set<Connection<Context>>();
  /** The accepted connections, in one set per role. A loop over the few peers then need not scan thousands of clients. */
  readonly #accepted: Readonly<Record<HelloRole, Set<Connection<Context>>>> = {
    peer: new Set(),
    client: new Set(),
  };
  readonly #keepAlive: KeepAlive<Context>;
  readonly #clientAccount: Account;
  readonly #memberAccount: Account;
  readonly #clientBudget: ReadBudget | undefined;
  readonly #peerBudget: ReadBudget | undefined;
  readonly #scope: Scope;
  /**
   * The number of garbage collections that the listener still has to trigger. After connections have freed a lot of memory,
   * it triggers a few collections, with a pause before each.
   */
  #collections = 0;
  readonly #collection: Task;
  /**
   * The connection limits that were reached and already logged, so that they are not logged again. A limit leaves this set
   * when the number of connections falls below half of that limit.
   */
  readonly #loggedLimits = new Set<"all" | "clients">();
  readonly #lines: RateLimitedLog;
  #closing: { readonly promise: Promise<void>; readonly resolve: () => void } | undefined = undefined;

  constructor(
    env: { readonly net: Net; readonly clock: Clock },
    options: ListenerOptions,
    owner: ListenerOwner<Context>,
  ) {
    this.#env = env;
    this.#options = options;
    this.#linkOptions = {
      side: "accepted",
      ...(options.outputBytesMax === undefined ? {} : { outputBytesMax: options.outputBytesMax }),
      ...(options.closeGraceMs === undefined ? {} : { closeGraceMs: options.closeGraceMs }),
    };
    this.#owner = owner;
    this.#guard = new PortGuard(options.security ?? {});
    this.#lines = new RateLimitedLog(env.clock, (line) => owner.log(line));
    this.#scope = new Scope(env.clock);
    this.#keepAlive = new KeepAlive(this.#scope);
    this.#collection = new Task(this.#scope, () => {
      options.collect?.();
      return --this.#collections > 0 ? collectAfterMs : undefined;
    });
    const { clientShare, peerShare } = options;
    this.#clientBudget = clientShare && new ReadBudget(env.clock, clientShare);
    this.#peerBudget = peerShare && new ReadBudget(env.clock, peerShare);
    const collect = () => this.#collectSoon();
    this.#clientAccount = new Account(
      "clients",
      options.clientBytesMax ?? clientBytesMax,
      collect,
      options.ledger,
    );
    this.#memberAccount = new Account("members", memberBytesMax, collect);
    const { host, port = 0 } = options;
    this.#acceptor =
      host === undefined ? undefined : env.net.listen(host, port, (socket) => this.accept(socket));
    this.#scope.every(frameProgressMs, () => this.#sweep());
  }

  get port(): number {
    return this.#acceptor?.port ?? 0;
  }

  /** Number of open connections, including those whose first message (the hello) has not arrived. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  get unacceptedCount(): number {
    return this.#unaccepted.size;
  }

  /** The numbers of accepted clients and peers, and the bytes of memory that the connections of members hold. */
  get usage(): Record<HelloRole | "memberBytes", number> {
    const { client, peer } = this.#accepted;
    return { client: client.size, peer: peer.size, memberBytes: this.#memberAccount.bytes };
  }

  /**
   * Gracefully closes each connection with the given `role` for which `mustClose` returns true. Queued output is still
   * sent, but further input is discarded.
   */
  closeWhere(role: HelloRole, mustClose: (connection: Connection<Context>) => boolean, text: string): void {
    this.each(role, (connection) => {
      if (connection.isOpen && mustClose(connection)) connection.close(text);
    });
  }

  /** Calls `visit` with each accepted connection that has the given `role` (client or peer). */
  each(role: HelloRole, visit: (connection: Connection<Context>) => void): void {
    for (const connection of [...this.#accepted[role]]) visit(connection);
  }

  /** Stops listening and closes every connection after its queue is sent. Resolves when the last one is closed. */
  close(): Promise<void> {
    if (this.#closing === undefined) {
      this.#closing = Promise.withResolvers<void>();
      this.#acceptor?.close();
      this.#scope.close();
      for (const connection of this.#connections.keys()) connection.close("the node is stopping");
      this.#maybeClosed();
    }
    return this.#closing.promise;
  }

  /**
   * Registers a new connection and waits for its handshake. `socket` is an accepted TCP socket or an in-process one.
   * With `problem`, the port that has accepted the socket refuses it.
   */
  accept(socket: Socket, problem?: string): SocketHandler {
    const connection = new Connection<Context>(this.#env.clock, socket, this.#beforeHello, this.#linkOptions);
    const timeoutMs = this.#options.helloTimeoutMs ?? helloTimeoutMs;
    const text = `no hello came within ${timeoutMs} ms`;
    const timer = this.#env.clock.after(timeoutMs, () => connection.terminate({ cause: "protocol", text }));
    this.#connections.set(connection, timer);
    this.#unaccepted.add(connection);
    const reject = (why: string): void => this.#refuse(connection, refuse("credentials", why));
    let handler: SocketHandler = connection.link;
    if (problem !== undefined) reject(problem);
    else if (this.http === undefined || socket.isInProcess) this.#guard.accept(socket, reject);
    else handler = this.#acceptAnyProtocol(socket, connection, this.http, reject);
    if (this.#closing !== undefined) connection.terminate({ cause: "refused", text: "the node is stopping" });
    else if (this.#connections.size > this.#connectionsMax) this.makeRoom();
    this.#options.accepted?.();
    return handler;
  }

  /** Does the TLS handshake for all protocols. A rejected client is told why once its protocol is known. */
  #acceptAnyProtocol(
    socket: Socket,
    connection: Connection<Context>,
    http: HttpAcceptor,
    reject: (why: string) => void,
  ): SocketHandler {
    const { link } = connection;
    let problem: string | undefined;
    const rejected = (why: string, canHear?: boolean): void => {
      if (!canHear) return reject(why);
      problem = why;
      socket.hearRejected?.();
    };
    const alpn = http.alpn();
    this.#guard.accept(socket, rejected, alpn);
    return new ProtocolSwitch(link, (isHttp) => {
      if (!connection.isOpen) return link;
      // The key holder's server name is exempt from client certificates, and only the native protocol can prove the key.
      if (isHttp && !socket.isNamed) {
        link.closed("it speaks HTTP");
        return http.accept(socket, problem, alpn);
      }
      if (problem !== undefined) reject(problem);
      return link;
    });
  }

  get #connectionsMax(): number {
    return this.#options.connectionsMax?.() ?? clientConnectionsMax + otherConnectionsMax;
  }

  get #clientConnectionsMax(): number {
    return this.#options.clientConnectionsMax?.() ?? clientConnectionsMax;
  }

  /**
   * Called when a new connection exceeds a limit. Drops the oldest connection that has not completed its handshake,
   * so that silent connections cannot lock out a member. Never drops an established connection, even an idle one.
   */
  makeRoom(): void {
    const [oldest] = this.#unaccepted;
    if (oldest === undefined) return;
    const text = `${this.#connectionsMax} connections are open, which is the most`;
    this.#unaccepted.delete(oldest);
    oldest.terminate({ cause: "refused", text });
    this.#logLimit("all", `Dropped ${oldest.remote}, which had not said hello: ${text}`);
  }

  #logLimit(limit: "all" | "clients", line: string): void {
    this.limitHits++;
    if (!this.#loggedLimits.has(limit)) this.#owner.log(`${line}; more lines like this are left out`);
    else this.#lines.leaveOut(line, limit);
    this.#loggedLimits.add(limit);
  }

  /** The callbacks for a connection that has not completed its handshake yet. */
  readonly #beforeHello: ConnectionOwner<Context> = {
    frame: (connection, frame) => {
      if (connection.hello === undefined) return this.#hello(connection, frame);
      const problem = this.#guard.problemOfProof(connection, frame);
      if (problem === undefined) this.#greet(connection, connection.hello);
      else this.#refuse(connection, refuse("credentials", problem));
    },
    began: (connection, bytes) => {
      if (beginsTls(bytes))
        this.#refuse(
          connection,
          refuse("credentials", "it began a TLS handshake, and this port does not use TLS"),
        );
      else if (this.#options.httpRefusal !== undefined && beginsHttp1(bytes))
        this.#refuseHttp(connection, this.#options.httpRefusal);
    },
    closed: (connection, closing) => {
      if (closing.cause === "protocol" || closing.cause === "full") this.#logClosed(connection, closing);
      this.#gone(connection);
    },
  };

  /** The callbacks for a connection that has completed its handshake. */
  readonly #afterHello: ConnectionOwner<Context> = {
    frame: (connection, frame) => this.#owner.frame(connection, frame),
    refuseLarge: (...request) => this.#owner.refuseLarge?.(...request) === true,
    hasRoomAgain: (connection) => this.#owner.hasRoomAgain?.(connection),
    closed: (connection, closing) => {
      if (closing.cause === "protocol" || closing.cause === "full") this.#logClosed(connection, closing);
      this.#accepted[connection.hello!.role].delete(connection);
      this.#gone(connection);
      this.#owner.closed(connection, closing);
    },
  };

  #hello(connection: Connection<Context>, frame: Frame): void {
    if (frame.kind !== frameKind.hello) throw new DecodeError("the first frame is no hello");
    const hello = decodeHello(frame.reader());
    connection.hello = hello;
    connection.health.accepted(hello.hasStalled === true);
    if (hello.purpose === "locate") return this.#locate(connection);
    const refusal = this.#refusalOf(hello, connection);
    if (refusal !== undefined) this.#refuse(connection, refusal);
    else if (!this.#guard.challenge(connection, hello, frame)) this.#greet(connection, hello);
  }

  /**
   * Tells a joining server this node's peer address, which may differ from its client address, and then closes the
   * connection. The address goes into the reply's `leader` field. An empty address means: use the address that you have just
   * dialled.
   */
  #locate(connection: Connection<Context>): void {
    const { roles, otherRoleAddress = "", security } = this.#options;
    const text = "it has asked for the port for members";
    this.#answer(
      connection,
      {
        ...refuse("role", text),
        leader: roles.includes("peer") ? (security?.address ?? "") : otherRoleAddress,
      },
      0,
    );
    this.#connections.get(connection)?.cancel();
    connection.close(text, "refused");
  }

  #answer(connection: Connection<Context>, { refusal, ...greeting }: Greeting, version: number): void {
    const body = new ByteWriter(256);
    const { code = "accepted", text = "" } = refusal ?? {};
    encodeHelloReply(body, { code, text, version, timeMs: 0, bootId: "", servers: "", ...greeting });
    this.#guard.prove(connection, body.view());
    connection.queue(frameKind.helloReply, 0, body.view());
  }

  #refuse(connection: Connection<Context>, greeting: Greeting): void {
    const { code, text } = greeting.refusal!;
    this.#connections.get(connection)?.cancel();
    this.#answer(connection, greeting, 0);
    const line = `Refused the connection from ${connection.remote}: ${text}`;
    // Many refusals could flood the log. So log "too many clients" only once per overload. For other refusals, `#lines`
    // limits how often the same reason appears.
    if (code === "busy" && connection.hello?.role === "client") this.#logLimit("clients", line);
    // The refusal "state" means that this server is not ready. That is normal while a cluster forms, so do not log it here.
    else if (code !== "state") this.#lines.tell(line, text);
    connection.close(text, "refused");
  }

  #refuseHttp(connection: Connection<Context>, response: Bytes): void {
    const text = "it speaks HTTP, and this port does not; see the setting protocols";
    const output = connection.link.begin();
    if (output === undefined) return;
    output.raw(response);
    connection.link.end(false);
    this.#lines.tell(`Refused the connection from ${connection.remote}: ${text}`, text);
    connection.close(text, "refused");
  }

  /** Finishes the handshake after the credentials were checked. `ListenerOwner.greet` accepts or refuses the connection. */
  #greet(connection: Connection<Context>, hello: Hello): void {
    this.#connections.get(connection)?.cancel();
    const { isMember, ...greeting } = this.#owner.greet(hello, connection);
    if (!connection.isOpen) return;
    if (greeting.refusal !== undefined) return this.#refuse(connection, greeting);
    this.#answer(connection, greeting, commonVersion(hello) ?? 0);
    connection.flush();
    connection.establish();
    connection.owner = this.#afterHello;
    this.#connections.set(connection, undefined);
    this.#unaccepted.delete(connection);
    this.#keepAlive.add(connection);
    const isClient = hello.role === "client";
    connection.link.countIn(
      isMember ? this.#memberAccount : this.#clientAccount,
      isClient ? this.#clientBudget : this.#peerBudget,
    );
    this.#accepted[hello.role].add(connection);
  }

  #collectSoon(): void {
    this.#collections = collections;
    this.#collection.start(collectAfterMs);
  }

  #sweep(): void {
    this.#lines.check();
    for (const [connection, helloTimer] of [...this.#connections])
      if (helloTimer === undefined) connection.checkProgress(frameProgressBytesMin);
  }

  /**
   * Returns a refusal if the handshake has no common protocol version, came to the wrong port, lacks credentials, or
   * exceeds the limit of clients. Otherwise returns undefined, and `ListenerOwner.greet` decides.
   */
  #refusalOf(hello: Hello, connection: Connection<Context>): Greeting | undefined {
    if (commonVersion(hello) === undefined)
      return refuse(
        "version",
        `this node speaks protocol versions ${protocolVersionMin} to ${protocolVersionMax}, ` +
          `the other side ${hello.versionMin} to ${hello.versionMax}; upgrade the older one`,
      );
    if (!this.#options.roles.includes(hello.role)) return refuse("role", this.#wrongPort(hello.role));
    const problem = this.#guard.problemOf(connection, hello);
    if (problem !== undefined) return refuse("credentials", problem);
    const most = this.#clientConnectionsMax;
    if (hello.role === "client" && this.#accepted.client.size >= most)
      return refuse("busy", `${most} clients are connected, which is the most; try another node or later`);
    return undefined;
  }

  #wrongPort(role: HelloRole): string {
    const { roles, otherRoleAddress } = this.#options;
    const text = `this port is for ${roles.map((each) => nouns[each]).join(" and ")} only`;
    if (otherRoleAddress === undefined) return `${text}, not for ${nouns[role]}`;
    return `${text}; ${nouns[role]} connect to ${otherRoleAddress}`;
  }

  #logClosed(connection: Connection<Context>, closing: Closing): void {
    this.#lines.tell(`Closed the connection from ${connection.remote}: ${closing.text}`, closing.text);
  }

  #gone(connection: Connection<Context>): void {
    this.#connections.get(connection)?.cancel();
    this.#connections.delete(connection);
    this.#unaccepted.delete(connection);
    this.#keepAlive.remove(connection);
    if (this.#connections.size < this.#connectionsMax / 2) this.#loggedLimits.delete("all");
    if (this.#accepted.client.size < this.#clientConnectionsMax / 2) this.#loggedLimits.delete("clients");
    this.#maybeClosed();
  }

  #maybeClosed(): void {
    if (this.#connections.size === 0) this.#closing?.resolve();
  }
}

/** Builds a handshake refusal. The node id, cluster id and leader are left blank, so that it is safe to send to anyone. */
export function refuse(code: RefusalCode, text: string): Greeting {
  return {
    refusal: { code, text },
    clusterId: noId,
    nodeId: noId,
    keyBytesMax: 0,
    valueBytesMax: 0,
    leader: "",
  };
}
