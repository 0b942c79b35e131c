import type { NodeId, Term } from "../raft/types.ts";

/**
 * A heartbeat round that begins within this many ms of the last recorded one shares its time, since reads begin thousands a
 * second.
 */
const roundGapMsMin = 10;
const roundsMax = 1024;

/**
 * What a leader knows about the wall clocks of the other voters in one term.
 *
 * A voter reads its clock at some moment between the question and the arrival of its reply. So a reply gives only an
 * interval, which a slow network makes wide. An estimate stays while it lies in that interval. So no delay moves it.
 */
export class VoterClocks {
  readonly term: Term;
  /** When heartbeat rounds began, on the monotonic clock. The request for votes counts as round 0. */
  readonly #rounds: { readonly round: number; readonly atMs: number }[] = [];
  #lastRound = -1;
  /** Each voter's wall clock minus this node's monotonic clock, in ms. */
  readonly #aheadMs = new Map<NodeId, number>();

  constructor(term: Term) {
    this.term = term;
  }

  asked(round: number, nowMs: number): void {
    // A heartbeat may repeat a round, but a reply may be to its first heartbeat.
    if (round <= this.#lastRound) return;
    this.#lastRound = round;
    const last = this.#rounds.at(-1);
    if (last !== undefined && nowMs - last.atMs < roundGapMsMin) return;
    // Drop old rounds, but keep the first: its time is the lower bound for replies to the dropped rounds.
    if (this.#rounds.push({ round, atMs: nowMs }) > roundsMax) this.#rounds.splice(1, roundsMax / 2);
  }

  /** The voter has answered `round` when its clock showed `wallMs`. This node's clocks show `nowMs` and `ownWallMs`. */
  answered(id: NodeId, round: number, wallMs: number, nowMs: number, ownWallMs: number): void {
    const askedMs = this.#rounds.findLast((each) => each.round <= round)?.atMs ?? nowMs;
    // A wall clock shows whole ms.
    const [leastMs, mostMs] = [wallMs - 1 - nowMs, wallMs + 1 - askedMs];
    const ownMs = ownWallMs - nowMs;
    const beforeMs = this.#aheadMs.get(id) ?? ownMs;
    const nearestMs = Math.min(Math.max(beforeMs, leastMs), mostMs);
    // Clocks usually agree, so if the estimate must change, use this node's own clock when that lies within the interval.
    const takesOwn = nearestMs !== beforeMs && leastMs <= ownMs && ownMs <= mostMs;
    this.#aheadMs.set(id, takesOwn ? ownMs : nearestMs);
  }

  /** Returns what the voter's wall clock shows at `nowMs`, or undefined if it has not told it. */
  wallMsOf(id: NodeId, nowMs: number): number | undefined {
    const aheadMs = this.#aheadMs.get(id);
    return aheadMs === undefined ? undefined : Math.round(nowMs + aheadMs);
  }
}
