import { formatAddress } from "../address/address.ts";
import type { FeedAnswer, FeedRequest } from "../api/calls/feed.ts";
import type { StandbyAnswer, StandbyRequest } from "../api/calls/standby.ts";
import { ServiceError } from "../api/service-error.ts";
import type { StandbyStatus } from "../api/status.ts";
import type { StandbySettings } from "../config/config.ts";
import { unreachable } from "../lib/assert.ts";
import type { OtherCluster } from "../lib/standby-status.ts";
import { startOfText } from "../lib/text.ts";
import type { Age } from "../replica/freshness.ts";
import { ownServer } from "../replica/members/profile.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { Status } from "../wire/result-status.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import { ClusterStart } from "./cluster-start.ts";
import { compareRecords, readRecordPage } from "./comparison.ts";
import { DueFence } from "./due-fence.ts";
import { EtcdGuard } from "./etcd-guard.ts";
import { Following } from "./following.ts";
import { notLeading, type StandbyHost } from "./host.ts";
import { LagClock } from "./lag-clock.ts";
import type { LeaderTask } from "./leader-task.ts";
import { LeaderTransfer } from "./leader-transfer.ts";
import { ProbeErrorRemoval, Probing } from "./probing.ts";
import { Promotion } from "./promotion.ts";
import { Reachability } from "./reachability.ts";
import { RevisionWaits } from "./revision-waits.ts";
import type { StandbySource } from "./source.ts";
import { SourceSide } from "./source-side.ts";
import { summarize, wasForced } from "./split-brain.ts";
import type { SpooledFeed } from "./spooled-feed.ts";

/** All work that one member does because its cluster is a standby, has a standby, or has been a standby. */
export class Standby {
  /** This member's client of the other cluster. Undefined without the setting `standby.of`. */
  readonly source: StandbySource | undefined;
  readonly revisions: RevisionWaits;
  readonly #host: StandbyHost;
  readonly #sourceSide: SourceSide;
  readonly #promotion: Promotion;
  readonly #lagClock: LagClock;
  readonly #listeners = new Set<() => void>();
  readonly #start: ClusterStart;
  readonly #dueFence: DueFence | undefined;
  readonly #reachability: Reachability;
  #leaderTask: LeaderTask | undefined;
  #spooled: SpooledFeed | undefined;
  #seen: RoleRecord;

  /** `spooled` holds the changes that arrived while this process seeded the cluster. */
  constructor(host: StandbyHost, source: StandbySource | undefined, spooled: SpooledFeed | undefined) {
    this.source = source;
    this.revisions = new RevisionWaits(host.scope);
    this.#host = host;
    this.#spooled = spooled;
    this.#seen = this.record;
    this.#lagClock = new LagClock(host.env.clock, host.replica);
    this.#reachability = new Reachability(host, source);
    this.#start = new ClusterStart(host);
    this.#dueFence =
      source && host.config.standby?.kind === "kvraft"
        ? new DueFence(host, source, this.#start, () => this.#announce())
        : undefined;
    this.#sourceSide = new SourceSide(host);
    this.#promotion = new Promotion(host, {
      source,
      reachability: this.#reachability,
      own: () => this.#own,
      lagMs: () => (this.#isLagKnown ? this.lagMs : undefined),
      reach: () => this.reach(),
      holdAttempt: () => this.#following?.holdAttempt(),
    });
    host.scope.onClose(() => {
      this.#spooled?.close();
      source?.close();
    });
  }

  /** The role record, as this member has applied it. */
  get record(): RoleRecord {
    return this.#host.replica.machine.role;
  }

  get servedRole(): RoleRecord {
    return this.#host.replica.servedRole;
  }

  get settings(): StandbySettings | undefined {
    return this.#host.config.standby;
  }

  /** See `StandbyStatus.lagMs`. For a fenced cluster, the lag is the time since the fence. Undefined for a primary. */
  get lagMs(): number | undefined {
    if (this.record.role === "primary") return undefined;
    const atMs = this.#following?.currentAtMs;
    return Math.ceil(
      atMs === undefined ? this.#lagClock.lagMs : Math.max(0, this.#host.env.clock.monotonicMs() - atMs),
    );
  }

  /** How far a stale read may be out of date. */
  get ageMs(): Age {
    const { ageMs } = this.#host.replica.freshness;
    const { role } = this.servedRole;
    if (role === "primary" || ageMs === "unknown") return ageMs;
    return role === "fenced" ? "unknown" : this.lagMs!;
  }

  status(): StandbyStatus | undefined {
    const { role, epoch, other, attempt, trouble, version } = this.record;
    const successorId = role === "fenced" ? other!.clusterId : undefined;
    const standbys = this.#sourceSide.standbys.filter(({ clusterId }) => clusterId !== successorId);
    if (version === 0 && standbys.length === 0) return undefined;
    const isFollowing = role === "following";
    const bridgeMs = isFollowing
      ? this.#host.replica.machine.progress.bridgeMs
      : standbys[0] && this.#sourceSide.bridgeMs;
    return {
      role,
      epoch,
      ...(other && { other }),
      ...(isFollowing && { lagMs: this.lagMs! }),
      ...(bridgeMs ? { bridgeMs } : {}),
      ...(isFollowing && attempt !== undefined && { isPromoting: true }),
      ...(trouble && { trouble }),
      ...(standbys.length > 0 && { standbys }),
    };
  }

  /**
   * Why this primary must refuse writes: with `standby.forward`, its clients believe that their writes reach etcd. A
   * restored cluster may have kept the settings of a finished migration, so it refuses only while etcd takes writes too.
   */
  get misconfiguration(): string | undefined {
    const { role, epoch, trouble } = this.record;
    if (this.settings?.forward !== true || role !== "primary" || epoch > 0) return undefined;
    if (this.#host.replica.machine.incarnation !== undefined && trouble?.kind !== "two primaries")
      return undefined;
    return (
      `This cluster has standby.forward but is no standby, so ${this.settings.of} would never get its writes. To seed ` +
      "it, stop all its servers, move their data directories aside, and start them. To keep its data, remove standby.forward"
    );
  }

  /** Why the leader of a primary refuses writes now, or undefined if it takes them. */
  get writeRefusal(): { readonly status: Status; readonly text: string } | undefined {
    if (this.source === undefined) return undefined;
    if (this.#start.holdsWrites)
      return {
        status: "ErrBusy",
        text: `This cluster has just started, and asks ${this.settings!.of} whether it was replaced`,
      };
    const text = this.misconfiguration;
    return text === undefined ? undefined : { status: "ErrStandby", text };
  }

  get warnings(): string[] {
    const warning = this.#warningOfRecord;
    return [...(this.#leaderTask?.warnings ?? []), ...(warning === undefined ? [] : [warning])];
  }

  /** Calls `run` after each change of `record`, and when a fence becomes due. Returns a function that unsubscribes. */
  atChange(run: () => void): () => void {
    this.#listeners.add(run);
    return () => this.#listeners.delete(run);
  }

  /**
   * Waits on the leader until the standby has all writes that the source had at the call. Resolves with undefined then, or
   * with the reason why the standby has not caught up.
   */
  reach(): Promise<string | undefined> {
    this.#review();
    return this.#following?.barrier.wait() ?? Promise.resolve("This node does not lead a standby");
  }

  /** Answers a request of an operator, another member or a standby. Rejects with a ServiceError. */
  async ask(request: StandbyRequest): Promise<StandbyAnswer> {
    switch (request.type) {
      case "describe":
        return this.#sourceSide.describe();
      case "fence":
        return this.#sourceSide.fence(request);
      case "lift":
        return this.#sourceSide.lift(request.attempt);
      case "page":
        return readRecordPage(this.#host, request.revision, request.start);
      case "summary":
        await this.#host.catchUp();
        return { ...summarize(this.#host.replica.machine), isStalled: this.#start.allowsFailover };
      case "probe":
        return this.#reachability.probe();
      case "start":
        return { isStarting: this.#start.isStarting };
    }
    if (!this.#host.replica.driver.isReady) throw notLeading();
    switch (request.type) {
      case "plan":
        return this.#promotion.plan();
      case "promote":
        return this.#promotion.promote(request.epoch, undefined);
      case "force":
        return this.#promotion.promote(request.epoch, request.purpose ?? "unstated");
      case "abort":
        return this.#promotion.abort();
      case "detach":
        return this.#promotion.detach(request.isForced);
      case "compare":
        if (this.record.role === "following" && this.source !== undefined)
          return compareRecords(this.#host, this.source, request.revision, request.start);
        throw new ServiceError(
          "ErrStandby",
          "Cannot verify: this cluster follows no source; name the standby's servers",
        );
      default:
        return unreachable(request);
    }
  }

  /** Answers a standby that supports `level` with the next batch of changes. Rejects with a ServiceError. */
  async feed(request: FeedRequest, connection: object, level: FeatureLevel): Promise<FeedAnswer> {
    this.#host.replica.levelRaiser.noticeStandby(level);
    return this.#sourceSide.feed(request, connection);
  }

  /** See `SourceSide.left`. */
  left(connection: object): void {
    this.#sourceSide.left(connection);
  }

  iterationEnds(): void {
    this.revisions.applied(this.#host.replica.machine.revision);
    if (this.record !== this.#seen) this.#review();
    this.#sourceSide.iterationEnds();
  }

  tick(): void {
    this.#review();
    this.#start.tick();
    this.#dueFence?.tick();
    this.#sourceSide.tick();
    if (this.record.role !== "primary") this.#lagClock.tick();
  }

  lostLeadership(): void {
    this.#leaderTask?.scope.close();
    this.#leaderTask = undefined;
  }

  stop(): void {
    this.#host.scope.close();
  }

  get #warningOfRecord(): string | undefined {
    const { role, other } = this.record;
    if (role === "fenced" || other === undefined) return undefined;
    if (role === "following")
      return this.source === undefined
        ? `This server lacks the setting standby.of; set it to ${other.address}`
        : undefined;
    const detach = 'When it is stopped for good, run "kvraft standby detach"';
    const effect = wasForced(this.record)
      ? "which keeps them here"
      : "so only those that were renewed here end";
    if (other.kind === "etcd")
      return `The old primary ${other.address} may still renew leases, ${effect}. ${detach}`;
    return this.source === undefined
      ? `Without the setting standby.of, nobody checks that the old primary ${other.address} takes no writes. ${detach}`
      : undefined;
  }

  get #following(): Following | undefined {
    return this.#leaderTask instanceof Following ? this.#leaderTask : undefined;
  }

  get #isLagKnown(): boolean {
    return this.#following?.currentAtMs !== undefined || !this.#lagClock.isSetBack;
  }

  get #own(): OtherCluster {
    const { replica, config } = this.#host;
    return ownCluster(replica.identity.clusterId, config);
  }

  /** Starts the leader task of the current epoch if this member leads, and announces changes of the role record. */
  #review(): void {
    const { record } = this;
    const { replica } = this.#host;
    if (this.#leaderTask?.epoch !== record.epoch || !replica.driver.isReady) this.lostLeadership();
    if (this.#leaderTask === undefined && replica.driver.isReady && !this.#host.scope.isClosed) {
      this.#leaderTask = this.#newLeaderTask();
      this.#spooled = undefined;
      this.#leaderTask?.start();
    }
    this.#sourceSide.oldPrimary.review();
    if (record === this.#seen) return;
    this.#logChange(this.#seen, record);
    // Lifting a fence clears `other`, and a forced promotion keeps `other`.
    const isForced = this.#seen.role === "fenced" && record.role === "primary" && record.other !== undefined;
    if (record.role === "following" || isForced) this.#sourceSide.forget();
    this.#seen = record;
    this.#dueFence?.judge();
    this.#announce();
  }

  #announce(): void {
    for (const run of [...this.#listeners]) run();
  }

  #newLeaderTask(): LeaderTask | undefined {
    const { record, source } = this;
    const [host, reachability] = [this.#host, this.#reachability];
    if (record.role === "following") {
      const users = () => host.replica.machine.users;
      const usersStamp = () => host.replica.machine.progress.position.usersStamp;
      const isHalted = () => this.record.trouble?.kind === "halted" && this.record.attempt === undefined;
      const warn = (line: string): void => host.log("warn", line);
      return new Following(
        host,
        reachability,
        source,
        { own: this.#own, lagMs: () => this.lagMs ?? 0, users, usersStamp, isHalted, warn },
        this.#spooled,
      );
    }
    // Ask the source for its kind, because `standby.of` may by now name a standby of this cluster instead of etcd.
    const hasReplacedEtcd =
      source === undefined ? record.other?.kind === "etcd" : source.oldEtcd !== undefined && record.epoch > 0;
    if (record.role === "primary" && hasReplacedEtcd) return new EtcdGuard(host, reachability, source);
    if (source !== undefined) return new Probing(host, reachability, source, this.#start);
    if (record.role === "fenced") return new LeaderTransfer(host, reachability);
    const hasProbeError = record.other === undefined && record.trouble?.kind === "halted";
    return hasProbeError ? new ProbeErrorRemoval(host, reachability) : undefined;
  }

  #logChange(before: RoleRecord, { role, other, trouble }: RoleRecord): void {
    const { log, replica } = this.#host;
    const at = `at revision ${replica.machine.revision}`;
    if (role === "primary" && before.role !== role) log("warn", `this cluster is the primary ${at}`);
    else if (before.role !== role || (role === "following" && before.other!.clusterId !== other!.clusterId))
      log("warn", `this cluster ${role === "fenced" ? "is fenced by" : "follows"} ${other!.address} ${at}`);
    if (trouble !== undefined && trouble.text !== before.trouble?.text)
      log(trouble.kind === "unreachable" ? "warn" : "error", trouble.text);
    else if (trouble === undefined && before.trouble !== undefined && role === "following")
      log("info", `this cluster follows ${other!.address} again ${at}`);
  }
}

/** Returns the id and address by which this cluster introduces itself to the other cluster. */
export function ownCluster(clusterId: string, config: StandbyHost["config"]): OtherCluster {
  // With etcd's flags, a server knows only the peer addresses of the other members, so it names just itself.
  const listed = `kvraft://${ownServer(config).clientAddress ?? config.servers.map(formatAddress).join(",")}`;
  return { kind: "kvraft", clusterId, address: startOfText(listed, 2000) };
}
