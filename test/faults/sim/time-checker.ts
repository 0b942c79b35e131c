import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import type { Plan } from "./plan.ts";
import { epochMs } from "./sim-process.ts";

/** A machine whose clocks are checked. */
interface Clocks {
  /** The smallest and the largest error that the wall clock ever had, in ms. */
  readonly skewMsMin: number;
  readonly skewMsMax: number;
  readonly plan: { readonly clockRate: number };
}

/** Whether other machines become voters in this world. */
export function changesMembers({ incidents }: Pick<Plan, "incidents">): boolean {
  const kinds: readonly string[] = ["join", "remove", "replace", "replace-all", "wipe"];
  return incidents.some(({ kind }) => kinds.includes(kind));
}

/**
 * Delays, pauses and clocks with different rates add at most this much to a reading in a run of a minute, in ms. Jumps
 * of clocks are larger.
 */
const readingMsMax = 60_000;
/** A key loses the error of the wall time at its put, and that at its end. So it loses at most twice this many ms. */
const errorMsMax = 50;

/**
 * Checks the times in the log. Lease time never goes back, and never runs faster than the fastest monotonic clock. Wall
 * time moves only to a value that half of the voters' clocks have reached or passed. So one wrong clock of three moves
 * nothing. While all clocks are right, each command that can begin or end a key has the true time.
 */
export class TimeChecker {
  readonly #machines: readonly Clocks[];
  /** Whether all machines are voters from the beginning to the end. */
  readonly #haveVotes: boolean;
  readonly #rateMax: number;
  readonly #firstMs: number;
  #lastIndex = 0;
  #leaseMs = 0;
  /** The offset of the last clock command. Undefined before the first one. */
  #offsetMs: number | undefined;
  /** For each core, the offset of the last clock command that it has proposed. */
  readonly #proposedOffsetsMs = new WeakMap<object, number>();
  /** How many clock commands moved wall time by more than the errors of readings explain. */
  moves = 0;

  /** `leaseMs` is the lease time at which the cluster begins. */
  constructor(machines: readonly Clocks[], haveVotes: boolean, leaseMs: number) {
    this.#firstMs = 1 + leaseMs;
    this.#leaseMs = leaseMs;
    this.#machines = machines;
    this.#haveVotes = haveVotes;
    this.#rateMax = Math.max(1, ...machines.map(({ plan }) => plan.clockRate));
  }

  proposed(raft: object, data: Bytes, nowMs: number): void {
    const isRight = ({ skewMsMin, skewMsMax, plan }: Clocks) =>
      skewMsMin === 0 && skewMsMax === 0 && plan.clockRate === 1;
    if (!this.#machines.every(isRight)) return;
    const command = decodeCommand(data);
    if (command.type === "clock") this.#proposedOffsetsMs.set(raft, command.wallMs - command.timeMs);
    else if (!["put", "delete", "transaction", "expire"].includes(command.type)) return;
    const errorMs = Math.round(command.timeMs + this.#proposedOffsetsMs.get(raft)! - epochMs - nowMs);
    assert(
      Math.abs(errorMs) <= errorMsMax,
      `all clocks are right, and the wall time of a ${command.type} command is off by ${errorMs} ms`,
    );
  }

  /** A state machine has applied this command. Only its first application is checked. */
  applied(index: number, data: Bytes, nowMs: number): void {
    if (index <= this.#lastIndex) return;
    this.#lastIndex = index;
    const command = decodeCommand(data);
    // These commands do not change the time. A new leader records boots before it has a time.
    if (command.type === "boots" || command.type === "level") return;
    const { timeMs } = command;
    assert(
      timeMs >= this.#leaseMs,
      `lease time goes back in entry ${index}: ${timeMs} after ${this.#leaseMs}`,
    );
    const mostMs = this.#firstMs + nowMs * this.#rateMax;
    assert(timeMs <= mostMs, `lease time is ${timeMs} in entry ${index}, ahead of every clock`);
    this.#leaseMs = timeMs;
    if (command.type !== "clock") return;
    if (this.#haveVotes) this.#checkWall(index, command.wallMs, nowMs);
    const offsetMs = command.wallMs - timeMs;
    if (Math.abs(offsetMs - (this.#offsetMs ?? offsetMs)) > readingMsMax) this.moves++;
    this.#offsetMs = offsetMs;
  }

  #checkWall(index: number, wallMs: number, nowMs: number): void {
    const presentMs = this.#offsetMs === undefined ? undefined : this.#leaseMs + this.#offsetMs;
    // Before wall time is set, no value stands for a voter that was not heard. So with two clocks, either may be the
    // wrong one.
    const wanted = presentMs === undefined ? 1 : Math.ceil(this.#machines.length / 2);
    const rightMs = epochMs + nowMs;
    const later = this.#machines.filter(
      ({ skewMsMax }) => rightMs + skewMsMax >= wallMs - readingMsMax,
    ).length;
    const earlier = this.#machines.filter(
      ({ skewMsMin }) => rightMs + skewMsMin <= wallMs + readingMsMax,
    ).length;
    const isUp = presentMs === undefined || wallMs > presentMs + readingMsMax;
    const isDown = presentMs === undefined || wallMs < presentMs - readingMsMax;
    assert(
      !isUp || later >= wanted,
      `entry ${index} moves wall time up to ${wallMs}, where only ${later} clocks are`,
    );
    assert(
      !isDown || earlier >= wanted,
      `entry ${index} moves wall time down to ${wallMs}, where only ${earlier} clocks are`,
    );
  }
}
