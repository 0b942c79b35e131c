import { networkStallMsOf } from "../../api/conditions.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import { pollUntil } from "../../env/tasks/waits.ts";
import { assert } from "../../lib/assert.ts";
import { isVoter } from "../../raft/quorum.ts";
import type { Fitness } from "../../raft/successor.ts";
import type { NodeId } from "../../raft/types.ts";
import type { BackgroundJob } from "../background-jobs.ts";
import type { UsedParts } from "../member-parts.ts";
import type { Scrub } from "../scrub.ts";
import type { ClusterSpace } from "../space/cluster-space.ts";
import { Stopwatch } from "../stopwatch.ts";
import type { ForwardingCheck } from "./forwarding-check.ts";
import {
  allFaults,
  type Decision,
  decide,
  type Fault,
  fitnessWith,
  isDisabling,
  isDispensable,
  ruleOf,
  type Voter,
} from "./policy.ts";
import type { ReplicationCheck } from "./replication-check.ts";
import {
  afterAttempt,
  afterTick,
  deadlinesOf,
  firstTiming,
  isBackingOff,
  type Timing,
  type TimingLimits,
  withoutPause,
} from "./timing.ts";

interface Neighbours
  extends UsedParts<"clock" | "config" | "log" | "identity" | "raft" | "driver" | "members" | "reports"> {
  readonly scrub: Pick<Scrub, "damage">;
  readonly clusterSpace: Pick<ClusterSpace, "avoidsLeading" | "hasMisfit" | "hasMoreSpace">;
  readonly replication: Pick<ReplicationCheck, "isBlocked">;
  readonly forwarding: Pick<ForwardingCheck, "isUndialled" | "reaches">;
}

/** A leader that may hand over asks the voters for their status this often. */
const refreshEveryMs = 500;
/** A leader that shuts down waits at most this many ms for those reports. It serves meanwhile. */
const reportsMsMax = 250;
/** A report, or a voter's probe of the source, is evidence for this many ms. */
const evidenceMs = 2_000;
/** A member that has missed the source keeps that fault for this many ms, unless it reaches the source earlier. */
const missedSourceMs = 300_000;

/** Collects the inputs of the policy (policy.ts), and carries out its decisions. */
export class LeadershipJob implements BackgroundJob {
  readonly #parts: Neighbours;
  readonly #stopwatch: Stopwatch;
  readonly #limits: TimingLimits;
  #timing: Timing;
  /** When this member last missed the source that `voter` reached. */
  #missed: { readonly voter: NodeId; readonly atMs: number } | undefined;
  /** The last attempt that was logged, with its term. */
  #logged = "";
  /** The voters whose answer `awaitReports` lacks. They may hang, although they were heard a moment ago. */
  #unanswered = new Set<NodeId>();

  constructor(parts: Neighbours) {
    this.#parts = parts;
    this.#stopwatch = new Stopwatch(parts.clock);
    const { timings } = parts.config;
    // The pause is longer than a fault of the network needs to show, so that one which returns does not end the back-off.
    this.#limits = { ...timings, pauseMsMin: 2 * networkStallMsOf(timings) };
    this.#timing = firstTiming(this.#limits);
  }

  get faults(): Fault[] {
    const { clock, driver, scrub, clusterSpace, replication, forwarding } = this.#parts;
    const has: Record<Fault, boolean> = {
      retired: driver.isRetired,
      "disk-full": clusterSpace.avoidsLeading,
      "replication-blocked": replication.isBlocked,
      corrupt: scrub.damage !== undefined,
      "source-unreachable":
        this.#missed !== undefined && clock.monotonicMs() - this.#missed.atMs < missedSourceMs,
      "command-too-large": clusterSpace.hasMisfit,
      "forwarding-blocked": forwarding.isUndialled,
    };
    return allFaults.filter((fault) => has[fault]);
  }

  get isBackingOff(): boolean {
    return isBackingOff(this.#timing);
  }

  /**
   * Called when `voter` reaches the source, and this leader does not. It ends the pause, for an operator's sake. Resolves
   * when the attempt that follows is over or `scope` has closed, with true if this member has stopped leading.
   */
  async missedSource(voter: NodeId, scope: Scope): Promise<boolean> {
    const { clock, raft } = this.#parts;
    if (!scope.isClosed) {
      this.#missed = { voter, atMs: clock.monotonicMs() };
      this.#timing = withoutPause(this.#timing);
      this.tick();
    }
    const isOver = (): boolean => !raft.isLeader || (this.isBackingOff && !raft.isTransferring);
    await pollUntil(clock, () => isOver() || scope.isClosed, 5, 2 * evidenceMs);
    return !raft.isLeader;
  }

  reachedSource(): void {
    this.#missed = undefined;
  }

  /** What a voter's report says, if that is fresh. */
  fitnessOf(id: NodeId): Fitness {
    const { clock, reports } = this.#parts;
    const { faults = [], atMs = 0 } = reports.all.get(id)?.report ?? {};
    if (faults.length > 0 && clock.monotonicMs() - atMs < evidenceMs) return fitnessWith(faults);
    return this.#unanswered.has(id) ? "impaired" : "fit";
  }

  /** Resolves when `fitnessOf` is up to date. A healthy leader has no fresh reports, because it asks almost never. */
  async awaitReports(): Promise<void> {
    const { clock, reports } = this.#parts;
    const asked = new Set(this.#candidates);
    this.#unanswered = asked;
    for (const id of asked) void reports.ask(id, true).then(() => asked.delete(id));
    await pollUntil(clock, () => asked.size === 0, 1, reportsMsMax);
  }

  /** Called when this member retires, because a campaign could begin before the next tick. */
  retired(): void {
    this.#parts.raft.abstain(true);
  }

  tick(): void {
    const { clock, config, identity, raft, reports } = this.#parts;
    const { faults } = this;
    const { leader, isLeader } = raft;
    const tick = { passedMs: this.#stopwatch.lap(), leader, isLeader, faults };
    this.#timing = afterTick(this.#timing, tick, this.#limits);
    if (raft.mayHandOverSoon)
      for (const id of this.#candidates) reports.refresh(id, refreshEveryMs, clock.monotonicMs());
    if (faults.length === 0) return raft.abstain(false);
    const decision = decide({
      configuration: raft.configuration,
      id: identity.nodeId,
      isLeader,
      faults,
      voters: this.#voters(faults),
      failedTarget: raft.failedTarget,
      ...deadlinesOf(this.#timing, raft.writeTicks * config.timings.tickMs, this.#limits),
    });
    // A leader may lose its role before the next tick.
    raft.abstain(decision.action === "abstain" || (isLeader && faults.some(isDisabling)));
    if (decision.action === "step down" || (decision.action === "transfer" && !raft.isTransferring))
      this.#giveUp(decision);
  }

  /** The voters that could succeed this leader. */
  get #candidates(): NodeId[] {
    const { progress, configuration } = this.#parts.raft;
    return [...progress].flatMap(([id, { isHeard }]) => (isHeard && isVoter(configuration, id) ? id : []));
  }

  #voters(faults: readonly Fault[]): Voter[] {
    const { clock, identity, raft, reports, clusterSpace, forwarding } = this.#parts;
    const nowMs = clock.monotonicMs();
    const others = [...raft.progress].filter(([id]) => isVoter(raft.configuration, id));
    // With a wrong MTU, a report holds up the entries behind it. So it is asked for only if it can change the decision.
    const hasQuorum = isDispensable(
      raft.configuration,
      identity.nodeId,
      (id) => raft.progress.get(id)?.isHeard === true,
    );
    const asks = faults.some(
      (fault) => fault !== "replication-blocked" && (hasQuorum || !ruleOf(fault).needsQuorum),
    );
    return others.map(([id, { isHeard, match }]) => {
      if (asks) reports.refresh(id, refreshEveryMs, nowMs);
      const { report } = reports.all.get(id) ?? {};
      const isFresh = report !== undefined && nowMs - report.atMs < evidenceMs;
      return {
        id,
        isHeard,
        match,
        report: isFresh ? "fresh" : reports.wasAsked(id, evidenceMs) ? "lost" : "stale",
        faults: isFresh ? report.faults : [],
        hasMoreSpace: clusterSpace.hasMoreSpace(id),
        acceptsRequests: forwarding.reaches(id),
        reachesSource: this.#missed?.voter === id && nowMs - this.#missed.atMs < evidenceMs,
      };
    });
  }

  #giveUp(decision: Extract<Decision, { fault: Fault }>): void {
    const { raft, driver, members, log } = this.#parts;
    assert(raft.isLeader, "only a leader gives up the leadership");
    const { reason, stepsDown } = ruleOf(decision.fault);
    const to = decision.action === "transfer" ? decision.to : undefined;
    const attempt = `${raft.term} ${to}`;
    const isRepeated = attempt === this.#logged && stepsDown !== undefined;
    this.#logged = attempt;
    const successor = to === undefined ? "" : ` in favour of ${members.addressOf(to)}`;
    if (!isRepeated) log("warn", `This node gives up the leadership${successor}, because ${reason}`);
    this.#timing = afterAttempt(this.#timing, decision.fault, this.#limits);
    if (decision.action === "step down") {
      raft.stepDown(decision.fault);
      return driver.schedule();
    }
    const hasBegun = driver.transferLeadership(to);
    assert(hasBegun, "a successor is a voter that answers");
  }
}
