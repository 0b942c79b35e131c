import type { Socket, SocketHandler } from "../env/net/net.ts";
import { newEventIterator, rowOf } from "../kv/history/event-reader.ts";
import { clusterLogin, type Login } from "../kv/users/login.ts";
import type { ByteWriter } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { ConnectionInfo } from "../native/connection-info.ts";
import type { Member } from "../replica/members/members.ts";
import type { Replica } from "../replica/replica.ts";
import type { Connection } from "../rpc/connection.ts";
import { method } from "../rpc/method.ts";
import type { CallResult } from "../rpc/pending-calls.ts";
import { encodeRequestHead } from "../rpc/request.ts";
import type { Authorizer } from "../service/access/authorizer.ts";
import type { Logins } from "../service/access/logins.ts";
import { ownSource } from "../service/caller.ts";
import type { KeyValues } from "../service/key-values.ts";
import type { RequestMeter } from "../service/request-meter.ts";
import { ServiceError } from "../service/service-error.ts";
import type { Node } from "./node.ts";
import type { ServerPorts } from "./server-ports.ts";
import type { SidePortName } from "./side-ports.ts";

/** How long the server waits for the status of a peer, in ms. */
const peerStatusMs = 1_000;

export interface PeerAnswer {
  readonly member: Member;
  readonly result: CallResult;
}

/** The side ports' access to the server. The HTTP API acts as an ordinary client, over in-process connections. */
export class Gateway {
  readonly #ports: ServerPorts;
  readonly #node: () => Node | undefined;
  readonly #accesses = new WeakMap<SocketHandler, Pick<ConnectionInfo, "login" | "readsStale">>();
  readonly #atChange: (() => void)[] = [];
  #answers: Promise<PeerAnswer[]> | undefined;

  constructor(ports: ServerPorts, node: () => Node | undefined) {
    this.#ports = ports;
    this.#node = node;
  }

  /** The maximum number of connections of a side port. A file descriptor is reserved for each. */
  connectionsMaxOf(name: SidePortName): number {
    return this.#ports.sidePorts.find((port) => port.name === name)?.connections ?? 0;
  }

  /** The maximum number of HTTP connections. */
  get connectionsMax(): number {
    return this.connectionsMaxOf("http");
  }

  /** Undefined while the server belongs to no cluster. */
  get member(): { readonly db: KeyValues; readonly clusterId: string; readonly nodeId: string } | undefined {
    const node = this.#node();
    return (
      node && {
        db: node.db,
        clusterId: node.replica.identity.clusterId,
        nodeId: node.replica.identity.nodeId,
      }
    );
  }

  /** Calls `run` whenever another node, or none, answers the clients from now on. */
  atChange(run: () => void): void {
    this.#atChange.push(run);
  }

  changed(): void {
    for (const run of this.#atChange) run();
  }

  /** The parts of the member that administrative calls use. Throws a ServiceError if it has gone since the call began. */
  get parts(): Pick<Replica, "machine" | "members" | "raft" | "driver" | "quota"> & {
    readonly authorizer: Authorizer;
    readonly logins: Logins;
  } {
    const node = this.#node();
    if (node === undefined) throw new ServiceError("ErrWrongLeader", "This server is being repaired");
    const { replica, service, users } = node;
    const { machine, members, raft, driver, quota } = replica;
    return { machine, members, raft, driver, quota, authorizer: service.authorizer, logins: users.logins };
  }

  /** Resolves with whether this node has, within the time, every write that was acknowledged before the call. */
  async catchUp(timeoutMs: number): Promise<boolean> {
    const done = this.#node()?.db.catchUp({
      source: ownSource,
      login: clusterLogin,
      timeoutMs,
      isGone: false,
    });
    return (await done?.catch(() => undefined)) !== undefined;
  }

  /** Whether the login has not expired, and its user still has the same password. */
  isValid(login: Login): boolean {
    return this.#node()?.service.authorizer.rightsOf(login).is("user") === true;
  }

  /** Whether authentication is enabled, according to this node's copy of the state. */
  get usersAreOn(): boolean {
    return this.#node()?.service.authorizer.isEnabled === true;
  }

  /** The revision of this node's copy of the state. The cluster has reached at least this one. */
  get revision(): number {
    return this.#node()?.replica.machine.revision ?? 0;
  }

  /** How much this node holds. Undefined while the server belongs to no cluster. */
  get size(): { readonly dataBytes: number; readonly keys?: number | undefined } | undefined {
    const replica = this.#node()?.replica;
    return replica && { dataBytes: replica.quota.usedBytes, keys: replica.keyCount.ask() };
  }

  /** By how many ms this node's copy of the state may be out of date. Undefined if that is unknown. */
  get ageMs(): number | undefined {
    const ageMs = this.#node()?.replica.freshness.ageMs;
    return ageMs === "unknown" ? undefined : ageMs;
  }

  /**
   * Returns when the row of events with `revision` was begun, in ms since 1970. That is up to a second before the revision,
   * or a minute below level 5. Returns undefined if this node's history does not have the revision, or cannot be read.
   */
  wallTimeOf(revision: number): number | undefined {
    if (revision > this.revision) return undefined;
    const { machine, store } = this.#node()!.replica;
    if (revision <= machine.compactRevision) return undefined;
    const iterator = newEventIterator(store);
    try {
      const leaseMs = machine.timeOf(revision);
      const row = rowOf(iterator, revision);
      if (row?.timeMs === leaseMs) return row.wallMs;
      // The newest row is only in memory. For older rows this sum would be too late: the lease clock stops in outages.
      return leaseMs + machine.wallOffsetMs;
    } catch (error) {
      if (error instanceof KvraftError) return undefined;
      throw error;
    } finally {
      iterator.close();
    }
  }

  /**
   * Checks an HTTP client's credential, with the same throttling and audit logging as for clients of the native protocol.
   */
  readonly logIn: Logins["login"] = (credential, origin, done) => {
    const logins = this.#node()?.users.logins;
    if (logins !== undefined) logins.login(credential, origin, done);
    else done({ status: "ErrWrongLeader", text: "This server belongs to no cluster yet" });
  };

  /** Records in the audit log that an HTTP request was refused before it reached the service. */
  auditRefusal(from: string, reason: string): void {
    this.#node()?.users.audit?.refused({ request: "http", user: undefined, from, reason });
  }

  /** Accepts an in-process socket as a client connection that is already authenticated as `login`. */
  accept(socket: Socket, login: Login | undefined, readsStale = false): SocketHandler {
    const link = this.#ports.accept(socket);
    this.#accesses.set(link, { login, readsStale });
    return link;
  }

  /**
   * Called after each handshake. Affects only the in-process connections that carry HTTP requests (see `accept`). Gives such
   * a connection the login of its HTTP client. Also turns off its request metrics, because `requestEnded` already counts
   * the HTTP requests.
   */
  greeted({ link, context }: Connection<ConnectionInfo>): void {
    const access = this.#accesses.get(link);
    if (access !== undefined) Object.assign(context!, access, { series: undefined });
  }

  /** Counts a request of a side port in the metrics, and logs it if it was slow. */
  readonly requestEnded: RequestMeter["ended"] = (...request) => this.#node()?.requestMeter.ended(...request);

  /**
   * Asks the other members for their status. Concurrent calls share one round of requests, so they cannot flood a peer.
   * With `isFresh`, a round that began before the call does not count.
   */
  async askPeersForStatus(isFresh = false): Promise<PeerAnswer[]> {
    if (isFresh) await this.#answers;
    this.#answers ??= this.#askPeers().finally(() => {
      this.#answers = undefined;
    });
    return this.#answers;
  }

  async #askPeers(): Promise<PeerAnswer[]> {
    const replica = this.#node()?.replica;
    if (replica === undefined) return [];
    const write = (body: ByteWriter) => encodeRequestHead(body, peerStatusMs);
    const others = replica.members.inForce.list.filter(({ nodeId }) => nodeId !== replica.identity.nodeId);
    return Promise.all(
      others.map(async (member) => ({
        member,
        result: await replica.peers.call(member.nodeId, method.status, write, peerStatusMs),
      })),
    );
  }
}
