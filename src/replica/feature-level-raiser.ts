import { featureLevelCommand } from "../kv/command.ts";
import type { FeatureLevel } from "../kv/feature-level.ts";
import type { Status } from "../kv/result-status.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { Raft } from "../raft/raft.ts";
import type { NodeId } from "../raft/types.ts";
import type { Driver } from "./driver.ts";
import type { Member, Members } from "./members/members.ts";
import { isJoint } from "./members/membership.ts";
import { titleOf } from "./members/profile.ts";

export interface FeatureLevelRaiserOptions {
  /** The highest feature level to which this server, as the leader, may raise the cluster. */
  readonly levelMax: FeatureLevel;
  /**
   * The feature level that the cluster had when it was created. A server that joined later does not know that level, and
   * uses 1.
   */
  readonly firstLevel: FeatureLevel;
  readonly raft: Pick<Raft, "term" | "isSettled">;
  readonly machine: Pick<StateMachine, "featureLevel">;
  readonly driver: Pick<Driver, "isReady" | "applied" | "propose" | "sealUpTo">;
  /** Returns the members in the newest configuration, which may not be committed yet. */
  readonly members: () => Members;
  /** Returns the highest feature level that a member supports, or undefined if the member is not connected. */
  readonly supportedBy: (nodeId: NodeId) => number | undefined;
  readonly log: (line: string) => void;
}

/**
 * Tracks the cluster's feature level, which decides what commands the log may contain (kv/DESIGN.md). The leader raises the
 * level by one when every member, learners included, is connected and supports the next level. It does not raise the level
 * above the setting `levelMax`.
 */
export class FeatureLevelRaiser {
  readonly #options: FeatureLevelRaiserOptions;
  /** This node's last proposal to raise the feature level: the term of the proposal, and the new level. */
  #proposed = { term: 0, level: 1 };
  /** The cluster's feature level at the last check, or at startup. Used to log a message only when the level has changed. */
  #told: number;

  constructor(options: FeatureLevelRaiserOptions) {
    this.#options = options;
    this.#told = options.machine.featureLevel;
  }

  /**
   * The feature level that the cluster will have once this leader's whole log is applied, including a raise that is proposed
   * but not applied yet. The value is valid only after the leader has applied all entries of earlier terms.
   */
  get inLog(): number {
    const { raft, machine } = this.#options;
    const { term, level } = this.#proposed;
    return term === raft.term ? Math.max(level, machine.featureLevel) : machine.featureLevel;
  }

  /**
   * Called several times a second. Logs a message if the cluster's feature level has risen. The leader also proposes the
   * next level, unless `#obstacleTo` finds a reason against it, such as a member with an old build.
   */
  tick(): void {
    const { driver, raft, machine } = this.#options;
    this.#noticeRise();
    const level = machine.featureLevel + 1;
    if (!driver.isReady || this.inLog >= level || this.#obstacleTo(level) !== undefined) return;
    if (driver.propose(featureLevelCommand(level)).ok) this.#proposed = { term: raft.term, level };
  }

  /**
   * Returns the error for a request that needs a higher feature level than the cluster has. The status is ErrLevel if an
   * operator must upgrade a member or raise `levelMax`. Otherwise it is ErrBusy, and the client retries.
   */
  refusalOf(level: FeatureLevel): { status: Status; text: string } {
    const obstacle = this.#obstacleTo(level);
    const why = obstacle?.text ?? "the level rises in a moment: try again";
    const text = `The request needs level ${level}, and the cluster has level ${this.#options.machine.featureLevel}: ${why}`;
    return { status: obstacle?.isLasting ? "ErrLevel" : "ErrBusy", text };
  }

  /** Returns why the cluster's feature level cannot be raised to `level` now, or undefined if it can. */
  #obstacleTo(level: FeatureLevel): Obstacle | undefined {
    const { members, supportedBy, levelMax, raft } = this.#options;
    const { list } = members();
    // Find the members that do not support the feature level `level`. If a member is not connected, take its highest
    // supported level from the list of members.
    const old = list.filter((member) => (supportedBy(member.nodeId) ?? member.level ?? 1) < level);
    if (old.length > 0) return lasting(`upgrade the members that are too old: ${namesOf(old)}`);
    const away = list.filter(({ nodeId }) => supportedBy(nodeId) === undefined);
    if (away.length > 0)
      return passing(`start or remove the members that are not connected: ${namesOf(away)}`);
    if (level > levelMax) return lasting(`raise the setting levelMax, which is ${levelMax} on the leader`);
    if (!raft.isSettled || isJoint(members())) return passing("wait until the change of the members is over");
    return undefined;
  }

  #noticeRise(): void {
    const { machine, driver, log, firstLevel } = this.#options;
    if (machine.featureLevel === this.#told) return;
    this.#told = machine.featureLevel;
    log(`The cluster has level ${machine.featureLevel} now: older servers cannot join it any more`);
    // Flush the store, so that the new feature level is on disk. An older kvraft release then sees the level, and refuses to
    // start on this data folder. The cluster's initial level (`firstLevel`) needs no flush, because the first log entries
    // already contain it.
    if (machine.featureLevel > firstLevel) driver.sealUpTo(driver.applied.index);
  }
}

/** A reason why the cluster's feature level cannot rise. */
interface Obstacle {
  readonly text: string;
  /** True if an operator must act, for example upgrade a member, before the feature level can rise. */
  readonly isLasting: boolean;
}

function lasting(text: string): Obstacle {
  return { text, isLasting: true };
}

function passing(text: string): Obstacle {
  return { text, isLasting: false };
}

function namesOf(members: readonly Member[]): string {
  return members.map((member) => titleOf(member)).join(", ");
}
