import { adminCallsById } from "../api/admin-calls.ts";
import type { Logger, ServerConfig } from "../config/config.ts";
import type { Env } from "../env/env.ts";
import type { Socket, SocketHandler } from "../env/net/net.ts";
import { DecodeError } from "../lib/codec.ts";
import type { ConnectionInfo } from "../protocols/native/connection-info.ts";
import { answerUnformed } from "../protocols/native/unformed-requests.ts";
import type { NodeId } from "../raft/types.ts";
import { profileOf } from "../replica/members/profile.ts";
import type { Closing } from "../rpc/byte-link.ts";
import type { Connection } from "../rpc/connection.ts";
import { type Frame, frameKind } from "../rpc/frame.ts";
import { firstServers, type Hello, noId } from "../rpc/hello.ts";
import { type Greeting, refuse } from "../rpc/listener.ts";
import type { Ledger } from "../rpc/memory/ledger.ts";
import { clientMethodMax, method } from "../rpc/method.ts";
import type { PortShare } from "../rpc/port-share.ts";
import { openRequestsMax } from "../service/service-limits.ts";
import type { MemberServices, Router } from "../service/services.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { Login } from "../wire/users/login.ts";
import { AcceptedPeers } from "./accepted-peers.ts";
import { helloRefusalOf } from "./hello-refusal.ts";
import type { Node } from "./node.ts";
import { PeerSlots } from "./peer-slots.ts";
import { refusesJoin } from "./security/join-check.ts";
import type { ServerSecurity } from "./security/server-security.ts";
import { ServerPorts } from "./server-ports.ts";
import { foundingServers } from "./start/formation.ts";
import {
  decodeFormRequest,
  type FormReply,
  type FormRequest,
  sendFormReply,
} from "./start/formation-messages.ts";
import type { NodeLifecycle } from "./start/node-lifecycle.ts";
import { refusalToClients } from "./start/start-report.ts";

export interface ConnectionRouterOptions {
  readonly env: Env;
  readonly config: ServerConfig;
  /** The highest feature level that this server supports. */
  readonly level: FeatureLevel;
  readonly log: Logger;
  readonly security: ServerSecurity;
  readonly lifecycle: NodeLifecycle;
  /** Answers a server that wants to form a cluster. Without a reply, that server gets no answer. */
  readonly formReply: (request: FormRequest) => FormReply | undefined;
  readonly statusJson: () => string;
}

/**
 * The native ports of a server. It accepts or refuses each connection, and passes its frames to the part that they are for.
 */
export class ConnectionRouter implements Router {
  readonly ports: ServerPorts;
  /** Whether frames that arrive are ignored, because the server is stopping. */
  ignoresFrames = false;
  readonly acceptedPeers = new AcceptedPeers({
    each: (visit) => this.ports.each("peer", visit),
    closeWhere: (mustClose, text) => this.ports.closeWhere("peer", mustClose, text),
  });
  readonly #peerSlots = new PeerSlots();
  readonly #local = new WeakMap<SocketHandler, Pick<ConnectionInfo, "login" | "readsStale">>();
  readonly #options: ConnectionRouterOptions;

  constructor(options: ConnectionRouterOptions) {
    this.#options = options;
    this.ports = this.#makePorts();
  }

  get member(): MemberServices | undefined {
    return this.#options.lifecycle.servingNode?.services;
  }

  get ledger(): Ledger {
    return this.ports.ledger;
  }

  shareOf(port: string): PortShare {
    return this.ports.budget.shareOf(port);
  }

  acceptRemote(socket: Socket, problem: string | undefined): SocketHandler {
    return this.ports.accept(socket, problem);
  }

  acceptLocal(socket: Socket, login: Login | undefined, readsStale: boolean): SocketHandler {
    const link = this.ports.accept(socket);
    this.#local.set(link, { login, readsStale });
    return link;
  }

  get node(): Node | undefined {
    return this.#options.lifecycle.node;
  }

  membersChanged(removed: readonly NodeId[]): void {
    if (removed.length > 0) this.#closeConnectionsOf(removed);
    this.#options.security.recheckPeers();
    this.#sendServersToClients();
    this.ports.checkDescriptors();
  }

  #makePorts(): ServerPorts {
    return new ServerPorts(
      {
        env: this.#options.env,
        config: this.#options.config,
        security: this.#options.security,
        memberCount: () => this.node?.replica.members.inForce.list.length ?? 0,
        openRequestsMax: () => this.node?.requests.reads.openRequestsMax ?? openRequestsMax,
      },
      {
        greet: (hello, connection) => this.#greet(hello, connection),
        frame: (connection, frame) => this.#frame(connection, frame),
        refuseLarge: (connection, method, requestId) =>
          !this.ignoresFrames &&
          this.node?.native.strangers.refuseLarge({ connection, method, requestId }) === true,
        hasRoomAgain: (connection) => this.node?.requests.hasRoomAgain(connection),
        closed: (connection, closing) => this.#closed(connection, closing),
        log: (line) => this.#options.log("warn", line),
      },
    );
  }

  /** Sends the addresses of the members to all connected clients. */
  #sendServersToClients(): void {
    const servers = firstServers(this.node?.replica.serverAddresses.join(" ") ?? "");
    this.ports.each("client", (connection) => {
      const body = connection.begin(frameKind.message, method.servers, 0);
      if (body === undefined) return;
      body.text(servers);
      connection.end();
      connection.flush();
    });
  }

  #closeConnectionsOf(nodeIds: readonly NodeId[]): void {
    const isRemoved = ({ context }: Connection<ConnectionInfo>) =>
      context?.peer !== undefined && nodeIds.includes(context.peer);
    this.ports.closeWhere("peer", isRemoved, "the node was removed from the cluster");
  }

  /** Answers a hello, the first message on a connection. The connection is refused when the answer has a `refusal`. */
  #greet(hello: Hello, connection: Connection<ConnectionInfo>): Greeting {
    const distrust = this.#options.security.problemOf(connection, hello);
    if (distrust !== undefined) return refuse("credentials", distrust);
    const { lifecycle } = this.#options;
    lifecycle.heard(hello);
    // A client would keep to the cluster that it meets first.
    const isHidden = lifecycle.yields && hello.role === "client";
    const replica = isHidden ? undefined : this.node?.replica;
    const { nodeId, clusterId, state } = lifecycle.identity;
    const { keyBytes, valueBytes } = this.#options.config.limits;
    const leader = replica?.leaderAddress ?? "";
    const timeMs = replica?.time.leaseMs ?? 0;
    const welcome = {
      // Send no cluster id while forming: the proposed cluster may be withdrawn, but a client keeps the first id that it
      // gets.
      clusterId: state === "forming" || isHidden ? noId : clusterId,
      nodeId,
      timeMs,
      keyBytesMax: keyBytes,
      valueBytesMax: valueBytes,
      leader,
      bootId: lifecycle.bootId,
      servers: replica?.serverAddresses.join(" ") ?? "",
      ...(replica && { start: replica.boots.start }),
      ...(hello.asksRole && replica?.servedRole.role === "primary" && { isPrimary: true }),
    };
    const refusal = helloRefusalOf(hello, replica);
    if (refusal !== undefined) return { ...welcome, refusal };
    const isPeer = hello.purpose === "control" || hello.purpose === "bulk";
    const peer = isPeer ? (hello.nodeId as NodeId) : undefined;
    const isMember = peer !== undefined && this.node?.replica.members.isMember(peer) === true;
    const bootId = hello.start?.boot.id ?? "";
    const problem = hello.role === "peer" && this.#admit(connection, hello, bootId, isMember);
    if (problem) return { ...welcome, refusal: { code: "busy", text: problem } };
    const { purpose, address, clientAddress = address, level = 1 } = hello;
    connection.link.traffic =
      peer !== undefined ? this.node?.replica.peers.trafficOf(peer) : this.node?.clientTraffic;
    const certificateName = hello.role === "client" ? connection.socket.certificate?.loginName : undefined;
    connection.context = {
      purpose,
      peer,
      bootId,
      address,
      clientAddress,
      level,
      certificateName,
      isDirty: false,
    };
    if (!isPeer) connection.context.series = this.node?.native.series;
    const local = this.#local.get(connection.link);
    // The HTTP port counts its requests itself.
    if (local !== undefined) Object.assign(connection.context!, local, { series: undefined });
    if (peer !== undefined && hello.start !== undefined) {
      this.acceptedPeers.add(peer, bootId, hello.purpose, connection);
      this.node?.replica.peerConnected(peer, hello.start, hello.address);
    }
    return { ...welcome, isMember };
  }

  /** Counts a peer's new connection against the connection limits. Returns an error text if it must be refused. */
  #admit(
    connection: Connection<ConnectionInfo>,
    hello: Hello,
    bootId: string,
    isMember: boolean,
  ): string | undefined {
    const nodeId = hello.nodeId as NodeId;
    const isAdmitted = (): boolean => this.node?.replica.boots.isAdmitted(nodeId, bootId) ?? false;
    return this.#peerSlots.admit(
      connection,
      { nodeId, purpose: hello.purpose, isAdmitted, isMember },
      this.ports.unknownPeersMax,
    );
  }

  /**
   * Dispatches a received frame. Throws DecodeError if this kind of connection may not carry it, for example a Raft
   * message from a client.
   */
  #frame(connection: Connection<ConnectionInfo>, frame: Frame): void {
    if (this.ignoresFrames) return;
    const info = connection.context!;
    if (frame.kind === frameKind.message && info.peer !== undefined && this.node !== undefined)
      this.node.replica.message(info.peer, info.bootId, frame, "accepted");
    else if (frame.kind === frameKind.request && maySend(info, frame.method))
      this.#request(connection, frame);
    else if (frame.kind === frameKind.request && frame.method === method.form)
      this.#formRequest(connection, frame);
    else throw new DecodeError(`a ${info.purpose} connection does not carry frames of this kind`);
  }

  #request(connection: Connection<ConnectionInfo>, frame: Frame): void {
    const { security, lifecycle, statusJson } = this.#options;
    if (isOfJoin(frame.method) && refusesJoin(security, connection, frame)) return;
    const node = lifecycle.servingNode;
    if (node !== undefined) return node.native.handle(connection, frame);
    // Without a cluster, a secure server can check no login but that of the key's holder.
    const isServed = !security.isSecure || connection.key !== undefined;
    if (isServed && frame.method === method.formCluster) lifecycle.allowFormation();
    answerUnformed(
      connection,
      frame,
      isServed ? statusJson : undefined,
      refusalToClients(lifecycle.startState),
    );
  }

  #formRequest(connection: Connection<ConnectionInfo>, frame: Frame): void {
    const request = decodeFormRequest(frame.reader());
    // A server that proposes a cluster needs a certificate for its entry in the list of servers. `formReply` refuses an
    // unknown entry.
    const { config, lifecycle, level, security } = this.#options;
    const proposer = request.prepare && foundingServers(config, lifecycle.identity)[request.place];
    const problem =
      proposer && security.problemOfClaim(connection, request.nodeId, profileOf(proposer, level));
    if (problem !== undefined) throw new DecodeError(problem);
    const reply = this.#options.formReply(request);
    if (reply !== undefined) sendFormReply(connection, frame, reply);
  }

  #closed(connection: Connection<ConnectionInfo>, closing: Closing): void {
    this.#peerSlots.gone(connection);
    this.node?.native.left(connection, closing.cause === "ended");
    this.acceptedPeers.gone(connection);
    this.#options.log("debug", `the connection from ${connection.remote} is gone: ${closing.text}`);
  }
}

/**
 * Whether this connection may send the method `number`. Members may send the administrative calls that are declared for
 * them, and the key-value methods, to forward clients' requests.
 */
function maySend({ purpose, peer }: ConnectionInfo, number: number): boolean {
  if (purpose === "client") return true;
  if (peer === undefined) return purpose === "join" && isOfJoin(number);
  const call = adminCallsById.get(number);
  return call === undefined ? number <= clientMethodMax : call.servers?.includes("member") === true;
}

function isOfJoin(number: number): boolean {
  return adminCallsById.get(number)?.servers?.includes("joiner") === true;
}
