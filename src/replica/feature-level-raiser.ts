import { remainingWaitMs } from "../api/upgrade.ts";
import { finalizeAfterMsOf } from "../config/defaults.ts";
import type { NodeId } from "../raft/types.ts";
import { featureLevelCommand } from "../wire/command.ts";
import { type FeatureLevel, minClusterLevel } from "../wire/feature-level.ts";
import type { Status } from "../wire/result-status.ts";
import { foundingLevel } from "./datadir/data-directory.ts";
import type { MemberParts } from "./member-parts.ts";
import type { Member } from "./members/members.ts";
import { isJoint } from "./members/membership.ts";
import { titleOf } from "./members/profile.ts";
import type { UpgradeWait } from "./upgrade-wait.ts";

/** The leader asks the other members how long they have waited to finalize an upgrade at most once in this many ms. */
const askEveryMs = 1_000;
const finalizeCommand = '"kvraft upgrade finalize"';

/**
 * Tracks the cluster's feature level, which decides what commands the log may contain (kv/DESIGN.md). The leader raises the
 * level by one when every member, learners included, is connected and supports the next level. It does not raise the level
 * above the setting `levelMax`. It also waits for the finalization: until an operator calls `finalize`, or every member has
 * waited as long as the strictest one demands.
 *
 * Stored data below `minClusterLevel` is the exception: the leader raises it to that level at once, and serves nothing
 * before. It waits for no absent member, because one that supports less is refused anyway.
 */
export class FeatureLevelRaiser {
  readonly #replica: MemberParts;
  readonly #wait: UpgradeWait;
  /** This node's last proposal to raise the feature level: the term of the proposal, and the new level. */
  #proposed = { term: 0, level: 1 };
  /** The cluster's feature level at the last check, or at startup. Used to log a message only when the level has changed. */
  #told: number;
  #hasToldWait = false;
  /** Whether, by the last answers, some member has not yet waited long enough to finalize the upgrade. */
  #isAwaitingOthers = false;

  constructor(replica: MemberParts, wait: UpgradeWait) {
    this.#replica = replica;
    this.#wait = wait;
    this.#told = replica.machine.featureLevel;
  }

  /**
   * The feature level that the cluster will have once this leader's whole log is applied, including a raise that is proposed
   * but not applied yet. The value is valid only after the leader has applied all entries of earlier terms.
   */
  get inLog(): number {
    const { raft, machine } = this.#replica;
    const { term, level } = this.#proposed;
    return term === raft.term ? Math.max(level, machine.featureLevel) : machine.featureLevel;
  }

  /**
   * Called several times a second. Logs a message if the cluster's feature level has risen. The leader also proposes the
   * next level, unless `#reasonAgainst` finds a reason against it, such as a member with an old build.
   */
  tick(): void {
    this.#noticeRise();
    const { machine, driver } = this.#replica;
    if (machine.featureLevel < minClusterLevel) {
      if (driver.hasTakenOver && this.inLog < minClusterLevel) this.#propose(minClusterLevel);
      return;
    }
    this.#countWait();
    const level = machine.featureLevel + 1;
    if (this.#mayPropose(level) && this.#hasWaited) this.#proposeIfAllHaveWaited(level);
  }

  /** A rise would halt a standby that does not support the new level, so the wait begins only after its upgrade. */
  noticeStandby(supported: FeatureLevel): void {
    if (supported < this.#replica.level) this.#wait.reset();
  }

  stop(): void {
    this.#wait.close();
  }

  /** How long this member has waited so far for the automatic finalization of the upgrade. */
  get waitedMs(): number {
    return this.#wait.waitedMs;
  }

  /** Returns the highest feature level that a member supports, or undefined if the member is not connected. */
  supportedBy(nodeId: NodeId): FeatureLevel | undefined {
    const { identity, level, accepted, boots } = this.#replica;
    return nodeId === identity.nodeId ? level : accepted.levelOf(nodeId, boots.admittedBoot(nodeId) ?? "");
  }

  /**
   * Finalizes an upgrade: proposes `level` without waiting for `upgrade.finalizeAfter`. Returns the refusal, or undefined if
   * the log now has that level.
   */
  finalize(level: FeatureLevel): Refusal | undefined {
    const { driver } = this.#replica;
    if (driver.isReady && this.inLog >= level) return undefined;
    if (!driver.isReady) return { status: "ErrWrongLeader", text: "This node does not lead" };
    const reason = this.#reasonAgainst(level);
    if (reason === undefined && this.#propose(level)) return undefined;
    const text = `The cluster cannot rise to feature level ${level}: ${reason?.text ?? "the leader is busy; try again"}`;
    return { status: reason?.isLasting ? "ErrLevel" : "ErrBusy", text };
  }

  /**
   * Returns the error for a request that needs a higher feature level than the cluster has. The status is ErrLevel if an
   * operator must upgrade a member, raise `levelMax` or finalize the upgrade. Otherwise it is ErrBusy, and clients retry.
   */
  refusalOf(level: FeatureLevel): Refusal {
    const reason = this.#reasonAgainst(level);
    const steps = reason === undefined ? [] : [reason.text];
    const isWaiting =
      level > Math.max(minClusterLevel, this.inLog) && (!this.#hasWaited || this.#isAwaitingOthers);
    if (isWaiting) steps.push(`run ${finalizeCommand}, after which the members cannot be rolled back`);
    const why = steps.join(", and then ") || "the level rises in a moment: try again";
    const text = `The request needs level ${level}, and the cluster has level ${this.#replica.machine.featureLevel}: ${why}`;
    return { status: isWaiting || reason?.isLasting ? "ErrLevel" : "ErrBusy", text };
  }

  get #hasWaited(): boolean {
    return this.waitedMs >= finalizeAfterMsOf(this.#replica.config);
  }

  #mayPropose(level: FeatureLevel): boolean {
    return this.#replica.driver.isReady && this.inLog < level && this.#reasonAgainst(level) === undefined;
  }

  #propose(level: FeatureLevel): boolean {
    const { driver, raft } = this.#replica;
    // Below the floor, nobody can free space before this entry is applied.
    const mayUseReserve = level === minClusterLevel;
    const { ok } = driver.propose(featureLevelCommand(level), mayUseReserve);
    if (ok) this.#proposed = { term: raft.term, level };
    return ok;
  }

  /**
   * Counts the time towards the automatic finalization of an upgrade. Time counts only while every member is known to be
   * upgraded, so removing the last old member starts the wait rather than ending it. One wait covers all levels up to this
   * build's, so a member that supports only the next level is not upgraded.
   */
  #countWait(): void {
    const { machine, members, config, log, level } = this.#replica;
    const finalizeAfterMs = finalizeAfterMsOf(config);
    if (level <= machine.featureLevel) return this.#wait.reset();
    const levels = members.inForce.list.map((member) => this.supportedBy(member.nodeId));
    if (levels.some((supported) => supported !== undefined && supported < level)) this.#wait.reset();
    const isCounted = levels.every((supported = 0) => supported >= level);
    this.#wait.tick(isCounted);
    if (!isCounted || this.#hasToldWait || finalizeAfterMs === 0) return;
    this.#hasToldWait = true;
    log(
      "info",
      `All members support level ${level}, and can be rolled back until the upgrade is finalized; ` +
        '"kvraft upgrade status" tells when that happens',
    );
  }

  #proposeIfAllHaveWaited(level: FeatureLevel): void {
    const { clock, members, reports, config } = this.#replica;
    const nowMs = clock.monotonicMs();
    const answers = members.others.map(({ nodeId }) => {
      reports.refresh(nodeId, askEveryMs, nowMs);
      const { report } = reports.rowOf(nodeId);
      return report !== undefined && nowMs - report.atMs < 2 * askEveryMs ? report.upgrade : undefined;
    });
    if (!answers.every((answer) => answer !== undefined)) return;
    const own = { waitedMs: this.waitedMs, finalizeAfterMs: finalizeAfterMsOf(config) };
    this.#isAwaitingOthers = remainingWaitMs([own, ...answers]) > 0;
    if (!this.#isAwaitingOthers) this.#propose(level);
  }

  /** Returns why the cluster's feature level cannot be raised to `level` now, or undefined if it can. */
  #reasonAgainst(level: FeatureLevel): Reason | undefined {
    const { members, config, raft } = this.#replica;
    const { levelMax = Infinity } = config;
    const { list } = members.inForce;
    // Find the members that do not support the feature level `level`. If a member is not connected, take its highest
    // supported level from the list of members.
    const old = list.filter((member) => (this.supportedBy(member.nodeId) ?? member.level ?? 1) < level);
    if (old.length > 0) return lasting(`upgrade the members that are too old: ${namesOf(old)}`);
    const away = list.filter(({ nodeId }) => this.supportedBy(nodeId) === undefined);
    if (away.length > 0)
      return passing(`start or remove the members that are not connected: ${namesOf(away)}`);
    if (level > levelMax) return lasting(`raise the setting levelMax, which is ${levelMax} on the leader`);
    if (!raft.isSettled || isJoint(members.inForce))
      return passing("wait until the change of the members is over");
    return undefined;
  }

  #noticeRise(): void {
    const { machine, driver, log, identity, members } = this.#replica;
    if (machine.featureLevel === this.#told) return;
    this.#told = machine.featureLevel;
    const line = `The cluster has level ${machine.featureLevel} now`;
    // The first log entries already contain the level with which the cluster was founded.
    if (machine.featureLevel <= foundingLevel(identity)) return log(members.isAlone ? "debug" : "info", line);
    log("info", `${line}: older servers cannot join it any more`);
    // Flush the store, so that the new feature level is on disk. An older kvraft release then sees the level, and refuses to
    // start on this data directory.
    driver.applier.sealUpTo(driver.applied.index);
  }
}

interface Refusal {
  readonly status: Status;
  readonly text: string;
}

/** A reason why the cluster's feature level cannot rise. */
interface Reason {
  readonly text: string;
  /** True if an operator must act, for example upgrade a member, before the feature level can rise. */
  readonly isLasting: boolean;
}

function lasting(text: string): Reason {
  return { text, isLasting: true };
}

function passing(text: string): Reason {
  return { text, isLasting: false };
}

function namesOf(members: readonly Member[]): string {
  return members.map((member) => titleOf(member)).join(", ");
}
