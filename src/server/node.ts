import { defaultSlowRequestMs } from "../config/config.ts";
import type { Timer } from "../env/clock.ts";
import type { Address } from "../lib/address.ts";
import { ClientRequests } from "../native/client-requests.ts";
import { type ConnectionInfo, type SeriesByMethod, seriesByMethod } from "../native/connection-info.ts";
import { DirtyConnections } from "../native/dirty-connections.ts";
import { Forwarder } from "../native/forwarder.ts";
import { LoginRequests } from "../native/login-requests.ts";
import { MemberRequests } from "../native/member-requests.ts";
import { Replies } from "../native/replies.ts";
import { SnapshotRequests } from "../native/snapshot-requests.ts";
import { WatchRequests } from "../native/watch-requests.ts";
import type { NodeId } from "../raft/types.ts";
import { ownProfile } from "../replica/members/profile.ts";
import {
  type AcceptedConnections,
  Replica,
  type ReplicaOptions,
  type ReplicaServices,
} from "../replica/replica.ts";
import type { Connection } from "../rpc/connection.ts";
import type { Frame } from "../rpc/frame.ts";
import { Traffic } from "../rpc/traffic.ts";
import { KeyValues } from "../service/key-values.ts";
import { KvService } from "../service/kv-service.ts";
import { RequestMeter } from "../service/request-meter.ts";
import { problemOfBackup } from "./descriptors.ts";
import { GarbagePacer } from "./garbage-pacer.ts";
import { ageProblemOf } from "./monitor/health-checks.ts";
import { OutageDetector } from "./monitor/outage-detector.ts";
import { summaryOf } from "./monitor/request-summary.ts";
import { slowRequestLine } from "./monitor/slow-request.ts";
import { StallDetector, stallParts } from "./monitor/stall-detector.ts";
import { NodeUsers, type NodeUsersOptions } from "./node-users.ts";
import { OwnAddress } from "./own-address.ts";
import { sidePortTitles } from "./side-ports.ts";
import { countersOf, statusOf } from "./status-report.ts";

/** How often to check whether requests have passed their deadlines, in ms. */
const expireEveryMs = 50;

export interface NodeOptions extends Omit<ReplicaOptions, "services" | "accepted">, NodeUsersOptions {
  readonly accepted: AcceptedConnections;
  /** The address from the flag --join. Used to find the leader as long as this node has not received the list of members. */
  readonly join?: Address;
  /** Called when a committed configuration has changed the members. `removed` lists the nodes that have left. */
  readonly membersChanged: (removed: readonly NodeId[]) => void;
}

/**
 * A member of a formed cluster: a replica (Raft, the log and the store), and the services that answer requests on top of it.
 * All replies of one turn of the event loop are sent together.
 *
 *     a request --> ClientRequests --> KvService --> replica.driver (proposals and reads), or Forwarder --> the leader
 *                                  --> MemberRequests, SnapshotRequests, WatchRequests
 *     replica --results, confirmed reads, lost leadership--> the services --> Replies --> the connections, once per turn
 */
export class Node {
  readonly replica: Replica;
  readonly service: KvService;
  /** The same service with typed calls, for adapters. */
  readonly db: KeyValues;
  readonly users: NodeUsers;
  readonly nativeSeries: SeriesByMethod;
  readonly requestMeter: RequestMeter;
  readonly stalls: StallDetector;
  readonly cluster: OutageDetector;
  /** Counts the bytes sent to and received from all clients. */
  readonly clientTraffic = new Traffic();
  readonly #options: NodeOptions;
  readonly #requests: ClientRequests;
  readonly #memberRequests: MemberRequests;
  readonly #snapshotRequests: SnapshotRequests;
  readonly #watchRequests: WatchRequests;
  readonly #garbage: GarbagePacer;
  readonly #ownAddress: OwnAddress;
  readonly #dirty = new DirtyConnections(() => this.replica.driver.schedule());
  #expiry: Timer | undefined;

  /** Throws a KvraftError if the Raft log or the store is damaged, or if they are inconsistent with each other. */
  constructor(options: NodeOptions) {
    this.#options = options;
    const replica = new Replica({ ...options, services: this.#services() });
    this.replica = replica;
    const { driver, machine, raft, log, members, time, freshness } = replica;
    const { env, config, identity, level } = options;
    const { clock } = env;
    const leaderAddress = () => replica.leaderAddress;
    this.requestMeter = this.#makeRequestMeter();
    this.nativeSeries = seriesByMethod(this.requestMeter.byProtocol.get("native")!);
    this.#garbage = new GarbagePacer(env, [this.clientTraffic, replica.peers.traffic]);
    this.stalls = new StallDetector({
      clock,
      meter: driver.meter,
      dataDir: config.dataDir,
      log: options.log,
    });
    this.cluster = new OutageDetector(clock, replica, (line) => options.log("warn", line));

    const leader = () => (raft.leader === identity.nodeId ? undefined : raft.leader);
    const forwarder = new Forwarder({ leader, request: (to, call) => replica.peers.request(to, call) });
    this.service = this.#makeService(forwarder);
    this.db = new KeyValues(clock, this.service, machine, raft);
    const markDirty = (connection: Connection<ConnectionInfo>) => this.#dirty.mark(connection);
    const replies = new Replies({
      meter: this.requestMeter,
      term: () => raft.term,
      revision: () => machine.revision,
      leaseMs: () => time.leaseMs,
      wallMs: () => (machine.firstExpiryMs === Number.POSITIVE_INFINITY ? undefined : time.wallMs),
      leaderAddress,
      markDirty,
    });
    this.#watchRequests = new WatchRequests({ watches: this.service.watches, replies, freshness, markDirty });
    this.#snapshotRequests = this.#makeSnapshotRequests(replies);
    this.#memberRequests = new MemberRequests({
      clusterId: identity.clusterId,
      nodeId: identity.nodeId,
      profile: ownProfile(config, level),
      clock,
      raft,
      driver,
      replies,
      leaderAddress,
      gate: this.service.gate,
      levelInLog: () => replica.levelRaiser.inLog,
      members: () => members.inForce,
      logBytesAfter: (index) => log.bytesAfter(index),
      stateSentTo: (nodeId) => this.#snapshotRequests.sentTo(nodeId),
      announcedAddress: replica.announcedAddress,
    });
    this.users = new NodeUsers(options, replica, this.service, replies);
    const loginRequests = new LoginRequests(this.users.logins, replies);
    this.#requests = new ClientRequests({
      service: this.service,
      forwarder,
      replies,
      leaderAddress,
      level,
      isReady: () => driver.isReady,
      others: (replyTo, reader, head) =>
        loginRequests.dispatch(replyTo, reader, head) ||
        this.#watchRequests.dispatch(replyTo, reader) ||
        this.#memberRequests.dispatch(replyTo, reader, head) ||
        this.#snapshotRequests.dispatch(replyTo, reader, head.remainingMs),
      statusJson: () => JSON.stringify(this.#status()),
    });
    this.#ownAddress = this.#makeOwnAddress();
    try {
      this.#ownAddress.check(members.inForce.list);
      this.#expire();
    } catch (error) {
      this.abandon();
      throw error;
    }
  }

  /** Tells the services that a connection is closed. `isInOrder` is true when the other side has closed it normally. */
  left(connection: Connection<ConnectionInfo>, isInOrder: boolean): void {
    this.#snapshotRequests.left(connection, isInOrder);
    this.service.left(connection);
  }

  /** Handles a client's request, received directly or forwarded by a peer. */
  request(connection: Connection<ConnectionInfo>, frame: Frame): void {
    this.#requests.handle(connection, frame);
  }

  /** Stops the node and answers the waiting requests. The store stays open, and the caller must close it. */
  stop(): void {
    this.#expiry?.cancel();
    this.#snapshotRequests.stop();
    this.#ownAddress.stop();
    this.users.stop();
    this.service.watches.stop();
    this.#lostLeadership();
    this.#dirty.flush();
    this.replica.stop();
  }

  /** Stops the node of a server whose start has failed, and closes its store and its connections. */
  abandon(): void {
    this.stop();
    this.replica.store.close();
    void this.replica.closed();
  }

  #makeSnapshotRequests(replies: Replies): SnapshotRequests {
    const { env } = this.#options;
    const { store, driver, machine, log } = this.replica;
    return new SnapshotRequests({
      clock: env.clock,
      store,
      driver,
      replies,
      level: () => machine.featureLevel,
      logBytes: () => log.bytes,
      problemOfBackup: () => problemOfBackup(env),
    });
  }

  #makeService(forwarder: Forwarder): KvService {
    const { replica } = this;
    const options = this.#options;
    const { config, identity } = options;
    const { clock } = options.env;
    const { driver, machine, members, time, freshness } = replica;
    return new KvService({
      clock,
      machine,
      driver,
      time,
      freshness,
      forwarder,
      level: replica.levelRaiser,
      expiry: replica.expiry,
      quota: replica.quota,
      revisionsInUse: replica.history.inUse,
      limits: config.limits,
      audit: options.audit,
      isJoining: () => identity.state === "joined" && !members.hasAppliedOwnMembership,
    });
  }

  #makeOwnAddress(): OwnAddress {
    const { replica } = this;
    const options = this.#options;
    const { env, config, identity, level } = options;
    return new OwnAddress({
      env,
      clusterId: identity.clusterId,
      nodeId: identity.nodeId,
      address: config.servers[config.me]!,
      level,
      listed: config.servers,
      join: options.join,
      others: () => replica.addresses.clientAddresses,
      log: options.log,
      failed: options.failed,
    });
  }

  #makeRequestMeter(): RequestMeter {
    const { env, config, log } = this.#options;
    const { driver } = this.replica;
    return new RequestMeter({
      clock: env.clock,
      protocols: ["native", ...Object.keys(sidePortTitles)],
      schedule: () => driver.schedule(),
      measured: (group, nowMs) => {
        const { slowRequestMs = defaultSlowRequestMs } = config;
        if (slowRequestMs > 0 && nowMs - group.arrivedMs >= slowRequestMs)
          log("warn", slowRequestLine(group, nowMs, driver.meter));
      },
    });
  }

  /** Returns the callbacks for `Replica`. They use fields of this `Node`, so they must not run before those are set. */
  #services(): ReplicaServices {
    const heldIndex = () => this.#snapshotRequests.heldIndex;
    return {
      applied: (id, result) => this.service.applied(id, result),
      readable: (context) => {
        if (!this.#memberRequests.readable(context)) this.service.readable(context);
      },
      turnBegins: () => {
        this.#dirty.turnBegins();
        this.service.turnBegins();
      },
      turnEnds: () => {
        this.service.turnEnds();
        this.#watchRequests.turnEnds();
        this.#memberRequests.turn();
        this.#dirty.flush();
        this.requestMeter.turnEnded();
        this.#garbage.turnEnded();
      },
      lostLeadership: () => this.#lostLeadership(),
      membersChanged: (removed) => {
        this.#options.membersChanged(removed);
        this.users.membersChanged();
        this.#ownAddress.check(this.replica.members.inForce.list);
      },
      get heldIndex() {
        return heldIndex();
      },
    };
  }

  #lostLeadership(): void {
    this.service.lostLeadership();
    this.#memberRequests.lostLeadership();
  }

  /** Runs the periodic work of each part of the node, such as timing out requests, and repeats every `expireEveryMs`. */
  #expire(): void {
    this.stalls.check();
    this.cluster.check();
    this.replica.quota.check();
    this.replica.time.check();
    this.replica.levelRaiser.check();
    this.replica.history.check();
    this.replica.sweep.check();
    this.service.expire();
    this.users.tick();
    this.service.watches.sweep();
    this.#memberRequests.expire();
    this.#snapshotRequests.expire();
    this.replica.boots.tick();
    this.#expiry = this.#options.env.clock.after(expireEveryMs, () => this.#expire());
  }

  #status(): Record<string, unknown> {
    const { replica } = this;
    const { config, level } = this.#options;
    this.stalls.check();
    const stalls = stallParts.map((part) => this.stalls.problemOf(part));
    const problems = [...stalls, replica.quota.problem].filter((text) => text !== "");
    const behind = ageProblemOf(replica, config.timings);
    return {
      ...statusOf(ownProfile(config, level), replica),
      watches: this.service.watches.count,
      ...(problems.length > 0 && { problems }),
      ...(behind !== "" && { behind }),
      requests: summaryOf(this.requestMeter),
      counters: countersOf(replica, this.clientTraffic),
      ...(replica.raft.isLeader ? { followers: this.#memberRequests.followers() } : {}),
    };
  }
}
