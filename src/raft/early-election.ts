import { voters } from "./quorum.ts";
import type { Configuration, NodeId } from "./types.ts";

export interface EarlyElectionOptions {
  /** Whether the cluster may use the short timeout at present. */
  readonly isAllowed: () => boolean;
  /** The short timeout. */
  readonly timeoutTicks: number;
  /** The time between the first campaigns of two followers. */
  readonly staggerTicks: number;
  /** A silence of this length shows that the short timeout is too short for this cluster. */
  readonly lateTicks: number;
  /** For how long the usual timeout applies after such a silence. */
  readonly waryTicks: number;
}

/** The first campaign begins this much after the short timeout, which must have ended at the other voters too. */
const marginTicks = 2;

/**
 * Decides whether a follower may replace a silent leader after a short timeout. It may while heartbeats have been punctual.
 * A late heartbeat or a false alarm brings the usual timeout back, so a restless cluster pays with about one election.
 */
export class EarlyElection {
  readonly #options: EarlyElectionOptions | undefined;
  readonly #electionTicksMax: number;
  #now = 0;
  #waryUntil = 0;
  /** The last leader, and the tick of its last message as the leader. */
  #leader: NodeId | undefined;
  #heardAt = 0;
  /** The leader before it, if that was replaced during a silence. */
  #replaced: { readonly id: NodeId; readonly heardAt: number } | undefined;

  constructor(options: EarlyElectionOptions | undefined, electionTicksMax: number) {
    this.#options = options;
    this.#electionTicksMax = electionTicksMax;
  }

  /** The short timeout, or undefined while the usual one applies. */
  get timeoutTicks(): number | undefined {
    return this.#now >= this.#waryUntil && this.#options?.isAllowed()
      ? this.#options.timeoutTicks
      : undefined;
  }

  tick(): void {
    this.#now++;
  }

  /** Whether it is the turn of the follower `id` to campaign. The highest id goes first, as in `hasPriority`. */
  isDue(id: NodeId, silentTicks: number, configuration: Configuration): boolean {
    const { timeoutTicks } = this;
    if (timeoutTicks === undefined || silentTicks < timeoutTicks) return false;
    const all = voters(configuration);
    const before = all.filter((other) => other > id && other !== this.#leader).length;
    return (
      all.includes(id) && silentTicks >= timeoutTicks + marginTicks + before * this.#options!.staggerTicks
    );
  }

  /** Call for each message of a leader, and when this node becomes the leader. */
  led(by: NodeId, isSelf: boolean): void {
    if (this.#leader !== undefined && this.#isLate) {
      if (by === this.#leader) this.falseAlarm();
      else this.#replaced = { id: this.#leader, heardAt: this.#heardAt };
    }
    this.#leader = isSelf ? undefined : by;
    this.#heardAt = this.#now;
  }

  /** Call for each message. A silent leader that is back within the usual timeout was only late. */
  heard(from: NodeId): void {
    const heardAt =
      from === this.#leader && this.#isLate
        ? this.#heardAt
        : from === this.#replaced?.id
          ? this.#replaced.heardAt
          : -Infinity;
    if (this.#now - heardAt < this.#electionTicksMax) this.falseAlarm();
  }

  /** Call when the process of `id` has exited or is new. Its silence was no false alarm then. */
  forget(id: NodeId): void {
    if (this.#leader === id) this.#leader = undefined;
    if (this.#replaced?.id === id) this.#replaced = undefined;
  }

  /** Call when this node leads, and its process was suspended for `ticks`. */
  paused(ticks: number): void {
    if (ticks >= (this.#options?.timeoutTicks ?? Infinity) && ticks < this.#electionTicksMax)
      this.falseAlarm();
  }

  falseAlarm(): void {
    this.#waryUntil = this.#now + (this.#options?.waryTicks ?? 0);
  }

  get #isLate(): boolean {
    return this.#now - this.#heardAt >= (this.#options?.lateTicks ?? Infinity);
  }
}
