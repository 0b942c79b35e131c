import { networkStallMsOf } from "../../api/conditions.ts";
import { Backoff } from "../../env/tasks/backoff.ts";
import { assert } from "../../lib/assert.ts";
import { isQuorum, isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { BackgroundJob } from "../background-jobs.ts";
import type { UsedParts } from "../member-parts.ts";
import type { Scrub } from "../scrub.ts";
import type { ClusterSpace } from "../space/cluster-space.ts";
import { Stopwatch } from "../stopwatch.ts";
import type { ForwardingCheck } from "./forwarding-check.ts";
import { allFaults, type Decision, decide, type Fault, isDisabling, ruleOf, type Voter } from "./policy.ts";
import type { ReplicationCheck } from "./replication-check.ts";

interface Neighbours
  extends UsedParts<"clock" | "config" | "log" | "raft" | "driver" | "members" | "reports"> {
  readonly scrub: Pick<Scrub, "damage">;
  readonly clusterSpace: Pick<ClusterSpace, "avoidsLeading" | "hasMisfit" | "hasMoreSpace">;
  readonly replication: Pick<ReplicationCheck, "isBlocked">;
  readonly forwarding: Pick<ForwardingCheck, "isUndialled" | "reaches">;
}

/** Each attempt to give up the leadership interrupts the writes. So the pause before the next one doubles up to this. */
const pauseMsMax = 300_000;
/** A leader with a fault asks the voters for their status this often. */
const refreshEveryMs = 500;
/** A report, or a voter's probe of the source, is evidence for this many ms. */
export const evidenceMs = 2_000;
/** A member that should not lead campaigns after it has known no leader for this many election timeouts. */
const leaderlessElections = 4;
/** A turn lasts this many election timeouts, or on a slow disk this many writes, and then the time of one transfer. */
const [turnElections, turnWrites] = [2, 6];

/** Collects the inputs of the policy (policy.ts), and carries out its decisions. */
export class LeadershipJob implements BackgroundJob {
  readonly #parts: Neighbours;
  readonly #stopwatch: Stopwatch;
  /** Longer than a fault of the network needs to show, so that one which returns does not reset the back-off. */
  readonly #pauseMsMin: number;
  readonly #backoff: Backoff;
  /** How much longer this member must lead before its next attempt. */
  #pauseMs = 0;
  #leader: NodeId | undefined;
  /** For how long `#leader` has led, or nobody has. For this member, only the time since its last fault counts. */
  #settledMs = 0;
  /** For how long this member has led with a disabling fault. */
  #turnMs = 0;
  /** When this member last missed the source that `voter` reached. */
  #missed: { readonly voter: NodeId; readonly atMs: number } | undefined;
  /** The last transfer in this member's present time as the leader. */
  #transfer: Extract<Decision, { action: "transfer" }> | undefined;

  constructor(parts: Neighbours) {
    this.#parts = parts;
    this.#stopwatch = new Stopwatch(parts.clock);
    this.#pauseMsMin = 2 * networkStallMsOf(parts.config.timings);
    this.#backoff = new Backoff(this.#pauseMsMin, Math.max(this.#pauseMsMin, pauseMsMax));
  }

  get faults(): Fault[] {
    const { clock, driver, scrub, clusterSpace, replication, forwarding } = this.#parts;
    const has: Record<Fault, boolean> = {
      retired: driver.isRetired,
      "disk-full": clusterSpace.avoidsLeading,
      "replication-blocked": replication.isBlocked,
      corrupt: scrub.damage !== undefined,
      "source-unreachable":
        this.#missed !== undefined && clock.monotonicMs() - this.#missed.atMs < pauseMsMax,
      "command-too-large": clusterSpace.hasMisfit,
      "forwarding-blocked": forwarding.isUndialled,
    };
    return allFaults.filter((fault) => has[fault]);
  }

  get isBackingOff(): boolean {
    return this.#pauseMs > 0;
  }

  /** Called when `voter` reaches the source, and this leader does not. It ends the back-off, for an operator's sake. */
  missedSource(voter: NodeId): void {
    this.#missed = { voter, atMs: this.#parts.clock.monotonicMs() };
    this.#pauseMs = 0;
    this.tick();
  }

  reachedSource(): void {
    this.#missed = undefined;
  }

  tick(): void {
    const { raft, config } = this.#parts;
    const { electionMinMs, electionMaxMs, tickMs } = config.timings;
    const { faults } = this;
    this.#countTime(faults);
    if (faults.length === 0) return raft.abstain(false);
    const turnMs =
      Math.max(turnElections * electionMaxMs, turnWrites * raft.writeTicks * tickMs) + electionMinMs;
    const decision = decide({
      configuration: raft.configuration,
      isLeader: raft.isLeader,
      faults,
      voters: this.#voters(faults),
      failedTarget: this.#transfer?.to,
      isBackingOff: this.isBackingOff,
      isTurnOver: this.#turnMs >= turnMs,
      isLeaderless: raft.leader === undefined && this.#settledMs >= leaderlessElections * electionMaxMs,
    });
    // A leader may lose its role before the next tick.
    raft.abstain(decision.action === "abstain" || (raft.isLeader && faults.some(isDisabling)));
    if (decision.action === "step down" || (decision.action === "transfer" && !raft.isTransferring))
      this.#giveUp(decision);
  }

  #countTime(faults: readonly Fault[]): void {
    const { raft, driver, config } = this.#parts;
    const passedMs = this.#stopwatch.lap();
    if (raft.leader !== this.#leader) {
      // A retired leader knows of its end before the others do, and without a delay it would win every election.
      const delayMs = driver.isRetired && this.#turnMs > 0 ? turnElections * config.timings.electionMaxMs : 0;
      [this.#leader, this.#settledMs, this.#turnMs, this.#transfer] = [raft.leader, -delayMs, 0, undefined];
      return;
    }
    this.#settledMs = raft.isLeader && faults.length > 0 ? 0 : this.#settledMs + passedMs;
    if (raft.isLeader) {
      this.#pauseMs -= passedMs;
      this.#turnMs = faults.some(isDisabling) ? this.#turnMs + passedMs : 0;
    }
    if (raft.leader === undefined || this.#settledMs < this.#pauseMsMin) return;
    this.#backoff.reset();
    this.#pauseMs = 0;
  }

  #voters(faults: readonly Fault[]): Voter[] {
    const { clock, raft, reports, clusterSpace, forwarding } = this.#parts;
    const nowMs = clock.monotonicMs();
    const others = [...raft.progress].filter(([id]) => isVoter(raft.configuration, id));
    // With a wrong MTU, a report holds up the entries behind it. So it is asked for only if it can change the decision.
    const hasQuorum = isQuorum(raft.configuration, (id) => raft.progress.get(id)?.isHeard === true);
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
        isDialled: forwarding.reaches(id),
        reachesSource: this.#missed?.voter === id && nowMs - this.#missed.atMs < evidenceMs,
      };
    });
  }

  #giveUp(decision: Extract<Decision, { fault: Fault }>): void {
    const { raft, driver, members, log } = this.#parts;
    assert(raft.isLeader, "only a leader gives up the leadership");
    const { reason, stepsDown } = ruleOf(decision.fault);
    const to = decision.action === "transfer" ? decision.to : undefined;
    const isRepeated = to !== undefined && to === this.#transfer?.to && stepsDown !== undefined;
    const successor = to === undefined ? "" : ` in favour of ${members.addressOf(to)}`;
    if (!isRepeated) log("warn", `This node gives up the leadership${successor}, because ${reason}`);
    if (stepsDown !== "after its turn") this.#pauseMs = this.#backoff.next();
    if (decision.action === "step down") {
      raft.stepDown(decision.fault);
      return driver.schedule();
    }
    this.#transfer = decision;
    const hasBegun = driver.transferLeadership(to);
    assert(hasBegun, "a successor is a voter that answers");
  }
}
