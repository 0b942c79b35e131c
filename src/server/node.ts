import type { Address } from "../address/address.ts";
import type { DiskStatus, MemberUpgradeStatus } from "../api/status.ts";
import { defaultSlowRequestMs } from "../config/defaults.ts";
import { Task } from "../env/tasks/scope.ts";
import { KvraftError } from "../lib/error.ts";
import { defaultKeySeparators } from "../lib/key-separators.ts";
import { Forwarder } from "../protocols/native/forwarder.ts";
import { NativeRequests } from "../protocols/native/native-requests.ts";
import type { EachClient } from "../protocols/native/unauthenticated-clients.ts";
import type { NodeId } from "../raft/types.ts";
import type { RequestHandler } from "../replica/driver.ts";
import { ChangeSource } from "../replica/history/change-source.ts";
import { ownProfile } from "../replica/members/profile.ts";
import { rejoinsOf } from "../replica/members/succession.ts";
import { Replica, type ReplicaOptions } from "../replica/replica.ts";
import { Traffic } from "../rpc/traffic.ts";
import { askForOlderPassword } from "../service/access/older-password.ts";
import { ActivityCounter } from "../service/activity/activity-counter.ts";
import { ClusterActivity } from "../service/activity/cluster-activity.ts";
import { UsagePages } from "../service/activity/usage-pages.ts";
import { KeyValues } from "../service/key-values.ts";
import { MemberService } from "../service/members/member-service.ts";
import { Membership } from "../service/members/membership.ts";
import type { MembershipContext } from "../service/members/membership-context.ts";
import { ReplicaStatus } from "../service/replica-status.ts";
import { RequestMeter } from "../service/request-meter.ts";
import { RequestProcessor } from "../service/request-processor.ts";
import type { MemberServices } from "../service/services.ts";
import { Snapshots } from "../service/snapshots.ts";
import { Upgrades } from "../service/upgrades.ts";
import { openPortProblemOf } from "../standby/admission.ts";
import type { StandbySource } from "../standby/source.ts";
import type { SpooledFeed } from "../standby/spooled-feed.ts";
import { Standby } from "../standby/standby.ts";
import { problemOfBackup } from "./descriptors.ts";
import { diskReportOf } from "./disk-report.ts";
import { GarbagePacer } from "./garbage-pacer.ts";
import { OutageDetector } from "./monitor/outage-detector.ts";
import { noteSlowRequests } from "./monitor/slow-request.ts";
import { StallDetector } from "./monitor/stall-detector.ts";
import { standbyHostOf } from "./node-standby.ts";
import { NodeUsers, type NodeUsersOptions } from "./node-users.ts";
import { OwnAddress } from "./own-address.ts";
import { sidePortTitles } from "./side-ports.ts";
import { upgradeReportOf } from "./upgrade-report.ts";

/** How often the background jobs run, in ms. Requests time out with this precision. */
const jobsEveryMs = 50;
const restingJobsMsMax = 200;

export interface NodeOptions extends Omit<ReplicaOptions, "heldIndex">, NodeUsersOptions {
  readonly eachClient: EachClient;
  readonly statusJson: () => string;
  /** The address from the flag --join. Used to find the leader as long as this node has not received the list of members. */
  readonly join?: Address;
  /**
   * The client for the primary in `standby.of`, and the changes spooled during the first copy of it. The node closes both.
   */
  readonly source: StandbySource | undefined;
  readonly spooled: SpooledFeed | undefined;
}

/**
 * A member of a formed cluster: a replica (Raft, the log and the store), and the services that answer requests on top of it.
 *
 *     a request --> NativeRequests, or KeyValues --> RequestProcessor --> replica.driver, or Forwarder --> the leader
 *     replica.driver --results--> RequestProcessor
 *                    --turns, confirmed reads--> Node --> RequestProcessor and NativeRequests
 */
export class Node implements RequestHandler {
  readonly replica: Replica;
  readonly requests: RequestProcessor;
  readonly services: MemberServices;
  readonly users: NodeUsers;
  readonly native: NativeRequests;
  readonly requestMeter: RequestMeter;
  readonly stalls: StallDetector;
  readonly outages: OutageDetector;
  /** Counts the bytes sent to and received from all clients. */
  readonly clientTraffic = new Traffic();
  readonly #etcdTraffic = new Traffic();
  readonly #options: NodeOptions;
  readonly #garbage: GarbagePacer;
  readonly #ownAddress: OwnAddress;
  readonly #jobs: Task;
  /** When the background jobs last ran, and the last batch of the log then. */
  #ticked = { atMs: 0, lastBatch: 0 };

  /** Throws a KvraftError if the Raft log or the store is corrupt, or if they are inconsistent with each other. */
  constructor(options: NodeOptions) {
    this.#options = options;
    const replica = new Replica({
      ...options,
      membersChanged: (removed) => this.#membersChanged(removed),
      heldIndex: () => this.services.snapshots.heldIndex,
    });
    this.replica = replica;
    const { driver, raft, members, scope } = replica;
    const { env, config, identity, level } = options;
    const { clock } = env;
    this.requestMeter = this.#makeRequestMeter();
    this.#garbage = new GarbagePacer(env, [this.clientTraffic, this.#etcdTraffic, replica.peers.traffic]);
    this.stalls = scope.add(new StallDetector(replica));
    this.outages = scope.add(new OutageDetector(replica));

    const leader = () => (raft.leader === identity.nodeId ? undefined : raft.leader);
    const forwarder = new Forwarder({ leader, request: (to, call) => replica.peers.request(to, call) });
    this.requests = scope.add(
      new RequestProcessor(replica, forwarder, () => this.services.standby, options.audit),
    );
    this.users = scope.add(new NodeUsers(options, replica, this.requests));
    this.services = this.#makeServices(forwarder);
    this.native = scope.add(
      new NativeRequests({
        clock,
        scheduleIteration: () => driver.schedule(),
        service: this.requests,
        forwarder,
        services: this.services,
        refusalOfLevel: (needed) =>
          replica.machine.featureLevel < needed ? replica.levelRaiser.refusalOf(needed) : undefined,
        level,
        statusJson: options.statusJson,
        eachClient: options.eachClient,
      }),
    );
    driver.serve(this.requests, this);
    this.#ownAddress = scope.add(new OwnAddress(replica, options.join));
    try {
      const { role, users } = replica.machine;
      const problem = role.role === "following" ? openPortProblemOf(config, users.meta.isEnabled) : undefined;
      if (problem !== undefined) throw new KvraftError("CONFIG", problem);
      this.#ownAddress.check(members.inForce.list);
      this.#jobs = new Task(scope, () => this.#tick());
      this.#jobs.run();
    } catch (error) {
      this.abandon();
      throw error;
    }
  }

  /** When this server has rejoined during the last day, in seconds since 1970. */
  get rejoins(): readonly number[] {
    const { members, identity } = this.replica;
    const own = members.inForce.list.find(({ nodeId }) => nodeId === identity.nodeId);
    return own === undefined ? [] : rejoinsOf(members.inForce, own, this.#options.env.clock.wallMs());
  }

  readable(context: number): void {
    if (!this.services.members.readable(context)) this.requests.reads.readable(context);
  }

  woke(): void {
    const { clock, persister } = this.replica;
    const { atMs, lastBatch } = this.#ticked;
    // After a write, the jobs save the peers' progress and measure the disk.
    const pauseMs = persister.lastBatch === lastBatch ? 0.75 * this.#restMs : jobsEveryMs;
    if (clock.monotonicMs() - atMs >= pauseMs) clock.soon(() => this.#jobs.run());
  }

  iterationBegins(): void {
    this.replica.peers.follow(this.replica.raft.leader);
    this.native.iterationBegins();
    this.requests.iterationBegins();
  }

  iterationEnds(): void {
    this.requests.iterationEnds();
    this.services.members.turn();
    this.services.standby.iterationEnds();
    this.native.iterationEnds();
    this.requestMeter.iterationEnded();
    this.#garbage.iterationEnded();
  }

  /** Stops the node and answers the waiting requests. The store stays open, and the caller must close it. */
  stop(): void {
    this.replica.scope.close();
  }

  /** Sends the waiting clients to other members. Call it after the driver has retired. */
  retire(): void {
    this.requests.stop();
    this.services.members.lostLeadership();
    this.services.standby.stop();
    this.replica.driver.schedule();
  }

  /** Stops the node without a flush, and closes its store and its connections. */
  abandon(): void {
    this.stop();
    this.replica.store.close();
    void this.replica.closePeers();
  }

  #makeServices(forwarder: Forwarder): MemberServices {
    const { replica, requests } = this;
    const { env, identity, audit, config, level, log, source, spooled } = this.#options;
    const snapshots = replica.scope.add(new Snapshots(replica, () => problemOfBackup(env)));
    const context: MembershipContext = {
      env,
      clock: env.clock,
      config,
      replica,
      authorizer: requests.authorizer,
      profile: ownProfile(config, level),
      stateSentTo: (nodeId) => snapshots.sentTo(nodeId),
      log,
    };
    const members = replica.scope.add(new MemberService(context));
    const db = new KeyValues(requests, replica);
    return {
      clusterId: identity.clusterId,
      nodeId: identity.nodeId,
      db,
      closedAttempts: requests.writes.closedAttempts,
      status: new ReplicaStatus(replica),
      snapshots,
      changes: new ChangeSource(replica, config),
      standby: replica.scope.add(new Standby(standbyHostOf(replica, db), source, spooled)),
      members,
      membership: replica.scope.add(new Membership(context, members, forwarder)),
      quota: replica.quota,
      scrub: replica.scrub,
      users: replica.machine.users,
      authorizer: requests.authorizer,
      logins: this.users.logins,
      passwordUses: this.users.passwordUses,
      askForOlderPassword: (user) => askForOlderPassword(replica, this.users.passwordUses, user),
      audit,
      meter: this.requestMeter,
      etcdTraffic: this.#etcdTraffic,
      activity: new ClusterActivity(replica, this.requestMeter.activity, requests.watches),
      usage: new UsagePages(replica, db, requests.authorizer, this.keySeparators),
      upgrades: new Upgrades(replica),
    };
  }

  get keySeparators(): string {
    return this.#options.config.keySeparators ?? defaultKeySeparators;
  }

  #makeRequestMeter(): RequestMeter {
    const { env, config, log, level } = this.#options;
    const { driver, scope, machine } = this.replica;
    const activity = scope.add(new ActivityCounter(env.clock, machine.users, this.keySeparators));
    const { name, address } = ownProfile(config, level);
    return new RequestMeter({
      activity,
      clock: env.clock,
      protocols: ["native", ...Object.keys(sidePortTitles)],
      schedule: () => driver.schedule(),
      measured: (group, nowMs) => {
        const { slowRequestMs = defaultSlowRequestMs } = config;
        if (slowRequestMs > 0 && nowMs - group.arrivedMs >= slowRequestMs)
          log(
            "warn",
            noteSlowRequests(group, nowMs, driver.meter, activity, {
              member: name || address,
              timeMs: env.clock.wallMs(),
            }),
          );
      },
    });
  }

  #membersChanged(removed: readonly NodeId[]): void {
    this.#options.membersChanged(removed);
    this.users.membersChanged();
    this.#ownAddress.check(this.replica.members.inForce.list);
  }

  get diskStatus(): DiskStatus {
    return diskReportOf(this.replica);
  }

  get upgradeStatus(): MemberUpgradeStatus {
    return upgradeReportOf(this.replica);
  }

  get #restMs(): number {
    return Math.max(jobsEveryMs, Math.min(restingJobsMsMax, this.#options.config.timings.electionMinMs / 5));
  }

  /** Returns the pause before the next tick. At rest, `woke` usually comes first, which saves a wake of the process. */
  #tick(): number {
    const { scope, driver, clock, persister } = this.replica;
    this.#ticked = { atMs: clock.monotonicMs(), lastBatch: persister.lastBatch };
    scope.tick();
    return driver.isResting ? 1.25 * this.#restMs : jobsEveryMs;
  }
}
