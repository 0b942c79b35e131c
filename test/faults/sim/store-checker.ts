import { assert } from "../../../src/lib/assert.ts";
import { voters } from "../../../src/raft/quorum.ts";
import type { Raft } from "../../../src/raft/raft.ts";

/**
 * The node counts a few ticks less than this checker. Its worker hangs only at its next sync, and does other work until
 * then.
 */
const slackTicks = 10;

/**
 * Checks the nodes whose store hangs while committed entries wait for it. Such a node must not lead for long, and must
 * not campaign, because the cluster could continue under another leader. At each tick of a core, the checker learns
 * whether the syncs of its store's worker hang.
 */
export class StoreChecker {
  readonly #electionTicksMin: number;
  readonly #electionTicksMax: number;
  readonly #diskStallTicks: number;
  /** The number of successive ticks at which the store hung and committed entries waited. */
  readonly #heldUp = new WeakMap<Raft, number>();
  /** For how many ticks each core may wait for its store. A slow disk stretches this. */
  readonly #patience = new WeakMap<Raft, number>();
  /** The last known role of each core. */
  readonly #roles = new WeakMap<Raft, string>();
  /** Leaders that had to transfer their leadership because their stores hung for too long. */
  hangingLeaders = 0;

  constructor(electionTicksMin: number, electionTicksMax: number, diskStallTicks: number) {
    this.#diskStallTicks = diskStallTicks;
    this.#electionTicksMin = electionTicksMin;
    this.#electionTicksMax = electionTicksMax;
  }

  /** Called before a tick. */
  ticked(raft: Raft, isHanging: boolean): void {
    const { commit, durable, applied } = raft.getState();
    const isHeldUp = isHanging && applied < Math.min(commit, durable);
    const ticks = isHeldUp ? (this.#heldUp.get(raft) ?? 0) + 1 : 0;
    this.#heldUp.set(raft, ticks);
    const slowTicks = Math.min(6 * raft.writeTicks, this.#diskStallTicks);
    const ticksMax = Math.max(
      2 * this.#electionTicksMax,
      slowTicks,
      ticks > 1 ? this.#patience.get(raft)! : 0,
    );
    this.#patience.set(raft, ticksMax);
    if (!raft.isLeader || voters(raft.configuration).length === 1) return;
    if (ticks === ticksMax) this.hangingLeaders++;
    assert(
      ticks <= ticksMax + this.#electionTicksMin + slackTicks,
      `a node leads for ${ticks} ticks while its store hangs and committed entries wait for it`,
    );
  }

  /** Called after a call into the core. */
  stepped(raft: Raft): void {
    const { role } = raft.getState();
    const before = this.#roles.get(raft);
    this.#roles.set(raft, role);
    if (role === before || !role.endsWith("candidate")) return;
    const ticks = this.#heldUp.get(raft) ?? 0;
    // A node that has requested pre-votes earlier may get them late.
    const lateTicks = role === "candidate" ? this.#electionTicksMax : 0;
    assert(
      ticks <= this.#electionTicksMin + lateTicks + slackTicks,
      `a node campaigns although its store has hung for ${ticks} ticks while committed entries wait for it`,
    );
  }
}
