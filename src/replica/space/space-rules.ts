/**
 * The rules of a member's disk space, without a clock or a disk. `judgeSpace` turns measurements into one state, and
 * `SpaceLedger` admits work by that state until the next measurement.
 */

import { assert } from "../../lib/assert.ts";
import type { Work } from "../../wire/work.ts";
import { type Budget, graceBytesOf } from "./budget.ts";

/** When work fits. After "soon" the client should retry, because the member is freeing space. */
export type SpaceVerdict = "now" | "soon" | "never";

export interface Measurement {
  readonly nowMs: number;
  /** Empty if the OS does not report free space. */
  readonly budgets: readonly Budget[];
  /** What the log can still take, if it spends all the space that it holds except the part for elections. */
  readonly appendableBytes: number;
  /** Whether a write has found no space. That may happen although space is reported, as at a quota of the user. */
  readonly isWaiting: boolean;
  /** Whether a flush or a merge is under way, and has space. */
  readonly isStoreBusy: boolean;
  /** Whether the member may free space without further entries: it has garbage to merge, or entries to apply. */
  readonly mayReclaim: boolean;
  /** What admitted commands will take beyond their size, once they are applied. This estimate only delays requests. */
  readonly pendingBytes: number;
  /** The least space for deletions among the other voters that are full. */
  readonly othersDeletableBytes: number;
}

/** The sizes are those of commands, not of what they take on the disk. */
export interface SpaceState {
  /**
   * - tight: the member keeps its log short, and merges early
   * - short: views that pin merged files give way, and new data waits until the log is cut
   * - full: the member takes no new data
   */
  readonly level: "ample" | "tight" | "short" | "full";
  readonly shortSinceMs: number | undefined;
  /** Whether a write has found no space, and the member has been short of space for a while. */
  readonly isStuck: boolean;
  /**
   * What changes of keys may still spend beyond the part for deletions, while a follower may free space by itself. So a
   * small one, such as the release of a lock, does not make the renewals behind it wait for a merge. Otherwise Infinity.
   */
  overdraftBytes: number;
  /** What fits now. "entry" is what a follower takes from its leader. */
  readonly limits: Readonly<Record<Work | "entry", number>>;
  /** What will fit once the space that is being freed has come back. */
  readonly settled: Readonly<Record<Work, number>>;
  /** The headroom that refused work needs. The member frees space until it has that much. */
  wantedBytes: number;
  /** What small deletions may still spend beyond their part, so that locks can be released. Only free space renews it. */
  graceBytes: number;
  /** A member that has less headroom than this may call itself full. A larger write is refused alone. */
  readonly wantedBytesMax: number;
}

/** A member that is short of space for this long counts as full, whatever it still hopes to free. */
export const shortMsMax = 5_000;
const waitMsMax = 1_000;
const renewalBytesMax = 16 * 1024;
const tightBytesMax = 1024 ** 3;
const farBytes = 64 * 1024 ** 2;
/** Under load, a member measures at least this often before it reaches its limit. */
const spentFactor = 16;

/** `before` is undefined at a start. `refusedBytes` is the cost of the entry that a follower could not take, or 0. */
export function judgeSpace(
  before: SpaceState | undefined,
  measured: Measurement,
  refusedBytes = 0,
): SpaceState {
  const { nowMs, budgets, appendableBytes, isStoreBusy, pendingBytes, othersDeletableBytes } = measured;
  const least = (bytesOf: (budget: Budget) => number): number =>
    Math.min(...budgets.map((budget) => bytesOf(budget) / budget.costPerByte));
  const limitsWith = (passing: number, pending: number): Record<Work, number> => {
    const beyond = (partOf: (budget: Budget) => number): number =>
      least((budget) => budget.headroomBytes + passing * budget.passingBytes + partOf(budget)) - pending;
    return {
      data: beyond(() => 0),
      deletion: Math.min(
        beyond(({ deletionBytes }) => deletionBytes),
        othersDeletableBytes - pending,
      ),
      compaction: beyond(
        ({ deletionBytes, unitBytes }) => deletionBytes + graceBytesOf(unitBytes) + unitBytes / 2,
      ),
      upkeep: Infinity,
    };
  };
  const [now, settled] = [limitsWith(0, pendingBytes), limitsWith(1, 0)];
  const graceBytesMax = least(({ unitBytes }) => graceBytesOf(unitBytes));
  const unitBytes = least((budget) => budget.unitBytes);
  const wantedBytesMax = Math.min(...budgets.map(({ offeredBytes }) => offeredBytes / 32));
  const wasFull = before?.level === "full";
  // A large request that has not come to fit is given up, and must not make the member full.
  const askedBytes = before?.wantedBytes ?? 0;
  const mayFit =
    !wasFull && askedBytes <= settled.data && nowMs - (before?.shortSinceMs ?? nowMs) < shortMsMax;
  const wantedBytes = Math.max(mayFit ? askedBytes : Math.min(askedBytes, wantedBytesMax), refusedBytes);
  const headroomBytes = least((budget) => budget.headroomBytes);
  const isWaiting = measured.isWaiting || appendableBytes <= refusedBytes;
  // A full member needs a margin before it takes writes again, so that it does not change its mind with each write.
  const marginBytes = wasFull ? 2 * unitBytes : 0;
  const lacksHeadroom = headroomBytes < Math.max(wantedBytes, marginBytes);
  const isShort = isWaiting || lacksHeadroom;
  const shortSinceMs = isShort ? (before?.shortSinceMs ?? nowMs) : undefined;
  const shortMs = nowMs - (shortSinceMs ?? nowMs);
  const isStuck = isWaiting && shortMs >= waitMsMax;
  const isFull =
    isShort &&
    ((wasFull && lacksHeadroom) ||
      isStuck ||
      shortMs >= shortMsMax ||
      settled.data < Math.min(wantedBytes, wantedBytesMax));
  assert(
    !isFull || isWaiting || headroomBytes < Math.max(wantedBytesMax, marginBytes, refusedBytes),
    "a member is full only if a write has found no space, or its measured headroom is small",
  );
  assert(pendingBytes >= 0 && now.data <= settled.data, "what fits now also fits once space has come back");
  assert(Math.max(now.data, now.deletion) <= now.compaction, "a filling disk stops compaction last");
  const isTight = budgets.some((each) => each.headroomBytes < Math.min(each.offeredBytes / 8, tightBytesMax));
  // A follower must reach the deletions behind the entries that exceed its budget. So it takes all that its log can hold,
  // but little at a time, because any entry may be the one that frees space, and no large one beside a flush or a merge.
  // The wait for the log to shrink is limited, because a large entry stays in the newest segment until another follows.
  const isFreeing = !isWaiting && (isStoreBusy || (settled.data > now.data && shortMs < shortMsMax));
  const entry = Math.max(now.deletion, graceBytesMax, isFreeing ? 0 : refusedBytes);
  const unspentBytes = before === undefined || now.deletion > 0 ? Infinity : before.overdraftBytes;
  const fitting = (bytes: number): number => Math.min(bytes, appendableBytes);
  return {
    level: isFull ? "full" : isShort ? "short" : isTight ? "tight" : "ample",
    shortSinceMs,
    isStuck,
    overdraftBytes: measured.mayReclaim ? Math.min(unitBytes, unspentBytes) : Infinity,
    limits: {
      data: isShort ? 0 : now.data,
      deletion: fitting(now.deletion),
      compaction: fitting(now.compaction),
      upkeep: appendableBytes,
      entry: fitting(entry),
    },
    settled: { ...settled, data: isFull ? 0 : settled.data },
    wantedBytes: isFull ? Math.min(wantedBytes, wantedBytesMax) : isShort ? wantedBytes : 0,
    graceBytes: now.deletion > 0 ? graceBytesMax : (before?.graceBytes ?? 0),
    wantedBytesMax,
  };
}

/** Admits work between two measurements. A request pays one comparison and one addition. */
export class SpaceLedger {
  state: SpaceState;
  #spentBytes = 0;
  #refusedBytes = 0;

  constructor(measured: Measurement) {
    this.state = judgeSpace(undefined, measured);
  }

  /** Whether a change of the leader or the source waits for space, and with it all that follows, such as renewals. */
  get holdsUpChanges(): boolean {
    return this.#refusedBytes > 0;
  }

  /** Whether the work since the last measurement has taken little of a large headroom, so that the next one can wait. */
  get isFarFromLimit(): boolean {
    return this.state.limits.data - spentFactor * this.#spentBytes > farBytes;
  }

  /** `measured` must count all work that was admitted so far. Only followers and standbys wait for refused changes. */
  judge(measured: Measurement, isFollower: boolean): void {
    if (!isFollower) this.#refusedBytes = 0;
    this.state = judgeSpace(this.state, measured, this.#refusedBytes);
    this.#spentBytes = 0;
  }

  #take(work: Work | "entry", cost: number): boolean {
    // The last renewal may overdraw. Otherwise renewals could be refused while space is left, and lease time goes on.
    const neededBytes = work === "upkeep" && cost <= renewalBytesMax ? 1 : cost;
    if (this.#spentBytes + neededBytes > this.state.limits[work]) return false;
    this.#spentBytes += cost;
    return true;
  }

  /** Takes the space for work of this cost. If it does not fit, the member frees space for it. */
  admit(work: Work, cost: number): SpaceVerdict {
    assert(cost >= 0 && cost < Infinity, "work has a finite cost");
    if (this.#take(work, cost)) return "now";
    const { state } = this;
    if (work === "deletion" && cost <= state.graceBytes && this.#take("upkeep", cost)) {
      state.graceBytes -= cost;
      return "now";
    }
    const isSoon = cost <= state.settled[work];
    // New data that can never fit must not make the member refuse all other writes.
    const neverBytes = work === "data" ? Math.min(cost, state.wantedBytesMax) : 0;
    const wantedBytes = isSoon ? cost - (state.settled[work] - state.settled.data) : neverBytes;
    if (state.level !== "full") state.wantedBytes = Math.max(state.wantedBytes, wantedBytes);
    return isSoon ? "soon" : "never";
  }

  /** Admits a standby's changes as deletions, because those lie behind them. It is short of space until they fit. */
  follow(cost: number): SpaceVerdict {
    const verdict = this.admit("deletion", cost);
    this.#refusedBytes = verdict === "now" ? 0 : cost;
    return verdict;
  }

  /** Takes the space for one of the leader's entries. Its deletions spend the grace of all members, whoever leads next. */
  accept(cost: number, mayDelete: boolean): boolean {
    const { state } = this;
    // A leader that has freed its space first sends new data, which must not take the space of this member's merge.
    const mustWait = this.#spentBytes + cost > state.limits.compaction && cost > state.overdraftBytes;
    const isTaken = !(mayDelete && mustWait) && this.#take("entry", cost);
    this.#refusedBytes = isTaken ? 0 : cost;
    if (!isTaken) return false;
    if (mayDelete && state.limits.deletion < this.#spentBytes) {
      state.graceBytes -= cost;
      state.overdraftBytes -= cost;
    }
    // Keep half of the space for the next measurement: the write cannot be undone, and other programs may take space.
    this.#spentBytes += cost;
    return true;
  }
}
