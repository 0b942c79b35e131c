/**
 * The policy's memory of time. Whether the leadership circles depends on it, so each change is a pure step from one state
 * to the next, and a test can run whole sequences.
 */
import { backoffMs } from "../../env/tasks/backoff.ts";
import type { NodeId } from "../../raft/types.ts";
import { type Fault, isDisabling, type PolicyInput, ruleOf } from "./policy.ts";

/** Each attempt to give up the leadership interrupts the writes. So the pause before the next one doubles up to this. */
const pauseMsMax = 300_000;
/** A member that should not lead campaigns after it has known no leader for this many election timeouts. */
const leaderlessElections = 4;
/** A turn lasts this many election timeouts, or on a slow disk this many writes, and then the time of one transfer. */
const [turnElections, turnWrites] = [2, 6];

export interface TimingLimits {
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /** The first pause of the back-off. A leadership that is calm for as long ends the back-off. */
  readonly pauseMsMin: number;
}

export interface Timing {
  readonly leader: NodeId | undefined;
  /** For how long `leader` has led. For this member, only the time since its last fault counts. */
  readonly calmMs: number;
  /** While nobody leads: how much longer the others get to elect a leader without this member. */
  readonly abstentionMs: number;
  /** For how long this member has led with a disabling fault. */
  readonly turnMs: number;
  /** How much longer this member must lead before its next attempt. */
  readonly pauseMs: number;
  /** How many attempts the present back-off has seen. */
  readonly attempts: number;
}

export interface TimingTick {
  readonly passedMs: number;
  readonly leader: NodeId | undefined;
  readonly isLeader: boolean;
  readonly faults: readonly Fault[];
}

export function firstTiming({ electionMaxMs }: TimingLimits): Timing {
  const abstentionMs = leaderlessElections * electionMaxMs;
  return { leader: undefined, calmMs: 0, abstentionMs, turnMs: 0, pauseMs: 0, attempts: 0 };
}

export function afterTick(timing: Timing, tick: TimingTick, limits: TimingLimits): Timing {
  const { passedMs, leader, isLeader, faults } = tick;
  if (leader !== timing.leader) {
    // A retired leader knows of its end before the others do, and without a delay it would win every election.
    const delay = faults.includes("retired") && timing.turnMs > 0 ? turnElections : 0;
    const abstentionMs = (leaderlessElections + delay) * limits.electionMaxMs;
    return { ...timing, leader, calmMs: 0, abstentionMs, turnMs: 0 };
  }
  if (leader === undefined) return { ...timing, abstentionMs: timing.abstentionMs - passedMs };
  const calmMs = isLeader && faults.length > 0 ? 0 : timing.calmMs + passedMs;
  const turnMs = isLeader && faults.some(isDisabling) ? timing.turnMs + passedMs : 0;
  if (calmMs >= limits.pauseMsMin) return { ...timing, calmMs, turnMs, pauseMs: 0, attempts: 0 };
  return { ...timing, calmMs, turnMs, pauseMs: timing.pauseMs - (isLeader ? passedMs : 0) };
}

/** The step for an attempt to give up the leadership. A leader that takes turns serves no client, so it needs no pause. */
export function afterAttempt(timing: Timing, fault: Fault, { pauseMsMin }: TimingLimits): Timing {
  if (ruleOf(fault).stepsDown === "after its turn") return timing;
  const pauseMs = backoffMs(pauseMsMin, Math.max(pauseMsMin, pauseMsMax), timing.attempts);
  return { ...timing, pauseMs, attempts: timing.attempts + 1 };
}

/** Allows the next attempt at once. The pause after that attempt still doubles. */
export function withoutPause(timing: Timing): Timing {
  return { ...timing, pauseMs: 0 };
}

export function isBackingOff({ pauseMs }: Timing): boolean {
  return pauseMs > 0;
}

/** Returns what the policy needs to know of time. `writeMs` is the usual time of a write to the log. */
export function deadlinesOf(
  timing: Timing,
  writeMs: number,
  { electionMinMs, electionMaxMs }: TimingLimits,
): Pick<PolicyInput, "isBackingOff" | "isTurnOver" | "isLeaderless"> {
  return {
    isBackingOff: isBackingOff(timing),
    isTurnOver:
      timing.turnMs >= Math.max(turnElections * electionMaxMs, turnWrites * writeMs) + electionMinMs,
    isLeaderless: timing.leader === undefined && timing.abstentionMs <= 0,
  };
}
