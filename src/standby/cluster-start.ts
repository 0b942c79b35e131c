import { singleFlight } from "../env/tasks/single-flight.ts";
import { isVoter, voters } from "../raft/quorum.ts";
import type { StandbyHost } from "./host.ts";
import { askMembers } from "./members.ts";

/** After a start of the whole cluster, its leaders keep asking the other site for this long whether it has taken over. */
const askingMsMax = 60_000;
/** A new leader holds back writes at most this long for the other site's answer, because that site may be down. */
const holdMsMax = 2_000;
/** A member that has known no leader for this long counts as starting, because a failover may have happened meanwhile. */
const leaderlessMsMax = 10_000;
const askMembersEveryMs = 250;
const memberMsMax = 1_000;

/**
 * Distinguishes a primary that has restarted as a whole, or regained its quorum, from a primary that has kept serving. Only
 * the former yields to a forced promotion without the mark of a failover, because next to a serving primary that may be a
 * drill. Each process counts as starting until another member says that it is past its own start. So a rolling restart is no
 * start of the cluster.
 */
export class ClusterStart {
  readonly #host: StandbyHost;
  #isStarting = false;
  #ranAtMs: number;
  #leaderSinceMs: number | undefined;
  #leaderlessSinceMs: number | undefined;
  #holdsUntilMs: number | undefined;
  #askedAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: StandbyHost) {
    this.#host = host;
    this.#ranAtMs = host.env.clock.monotonicMs();
    this.#begin();
  }

  /** A paused process has known no leader either. Each read checks for a pause, as a request may precede the next tick. */
  get isStarting(): boolean {
    const nowMs = this.#host.env.clock.monotonicMs();
    if (nowMs - this.#ranAtMs >= leaderlessMsMax) this.#begin();
    this.#ranAtMs = nowMs;
    return this.#isStarting;
  }

  set isStarting(isStarting: boolean) {
    this.#isStarting = isStarting;
  }

  /** Whether the leader still holds back writes while it asks the other site. Only the leader may call this getter. */
  get holdsWrites(): boolean {
    this.isStarting &&= this.#mayBeReplaced;
    if (!this.isStarting) return false;
    const nowMs = this.#host.env.clock.monotonicMs();
    this.#holdsUntilMs ??= nowMs + holdMsMax;
    return nowMs < this.#holdsUntilMs;
  }

  /** Whether a stall has lasted so long that all members count as starting, and would yield to a failover. */
  get allowsFailover(): boolean {
    const { time } = this.#host.replica;
    return time.isStalled && time.stalledMs >= leaderlessMsMax + memberMsMax;
  }

  /** Resolves with true if a majority of the voters is starting, and no member has kept running. */
  readonly isWholeCluster = singleFlight(() => this.#askMembers());

  tick(): void {
    const { env, replica } = this.#host;
    const nowMs = env.clock.monotonicMs();
    this.#leaderlessSinceMs =
      replica.raft.leader === undefined ? (this.#leaderlessSinceMs ?? nowMs) : undefined;
    // A leader that cannot commit, as on full disks, is none to a standby.
    const leaderlessMs = Math.max(nowMs - (this.#leaderlessSinceMs ?? nowMs), replica.time.stalledMs);
    if (leaderlessMs >= leaderlessMsMax) this.#begin();
    if (!this.isStarting) return;
    // Until it has caught up with a leader, this member may have an outdated role.
    const { ageMs } = replica.freshness;
    if (this.#leaderSinceMs === undefined && (ageMs === "unknown" || ageMs >= leaderlessMsMax)) return;
    this.#leaderSinceMs ??= nowMs;
    if (replica.driver.isReady) this.#holdsUntilMs ??= nowMs + holdMsMax;
    if (!this.#mayBeReplaced || nowMs - this.#leaderSinceMs >= askingMsMax) this.isStarting = false;
    else if (nowMs - this.#askedAtMs >= askMembersEveryMs) {
      this.#askedAtMs = nowMs;
      void this.isWholeCluster();
    }
  }

  #begin(): void {
    this.#isStarting = this.#host.config.standby?.kind === "kvraft";
    this.#leaderSinceMs = this.#holdsUntilMs = undefined;
  }

  /** Whether a standby may have replaced this cluster. A cluster without any write is new, and has had no standby. */
  get #mayBeReplaced(): boolean {
    const { role, revision } = this.#host.replica.machine;
    return role.role === "primary" && revision > 1;
  }

  async #askMembers(): Promise<boolean> {
    const { replica } = this.#host;
    const { configuration } = replica.raft;
    let starting = Number(isVoter(configuration, replica.identity.nodeId));
    for (const { nodeId, answer } of await Promise.all(askMembers(replica, "start", memberMsMax))) {
      if (answer === "silent") continue;
      if (!answer.isStarting) this.isStarting = false;
      else starting += Number(isVoter(configuration, nodeId));
    }
    return this.isStarting && 2 * starting > voters(configuration).length;
  }
}
