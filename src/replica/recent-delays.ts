import { type DelayName, type Delays, delaySentence, longDelaysOf } from "../api/delays.ts";
import type { Histogram } from "../lib/histogram.ts";
import type { UsedParts } from "./member-parts.ts";

type Neighbours = UsedParts<"clock" | "log" | "driver" | "peers">;

const sampleEveryMs = 1_000;
/** A delay is the median of the last samples, so one hiccup does not move it. */
const samplesMin = 3;
const samplesMax = 5;
const sampleAgeMsMax = 60_000;
/** A warning about a slow disk, network or event loop is logged at most once in this many ms for each of the three. */
const warnEveryMs = 300_000;

const advice: Record<DelayName, string> = {
  syncMs: "check what else uses the disk of the data directory",
  roundTripMs: "check the links to the other members",
  loopDelayMs: "check whether the machine is overloaded or swaps",
};

type Totals = Pick<Histogram, "count" | "sumMs">;

/** What a histogram has counted lately: the mean of each second in which it has counted something. */
class Samples {
  #means: { readonly atMs: number; readonly ms: number }[] = [];
  #count = 0;
  #sumMs = 0;

  take({ count, sumMs }: Totals, nowMs: number): void {
    if (count > this.#count)
      this.#means.push({ atMs: nowMs, ms: (sumMs - this.#sumMs) / (count - this.#count) });
    this.#means = this.#means.slice(-samplesMax).filter(({ atMs }) => nowMs - atMs < sampleAgeMsMax);
    this.#count = count;
    this.#sumMs = sumMs;
  }

  get medianMs(): number | undefined {
    if (this.#means.length < samplesMin) return undefined;
    const median = this.#means.map(({ ms }) => ms).sort((a, b) => a - b)[(this.#means.length - 1) >> 1]!;
    return Number(median.toFixed(median < 10 ? 1 : 0));
  }
}

/** Tells how fast this member's disk, network and event loop are at present. */
export class RecentDelays {
  values: Delays = {};
  readonly #replica: Neighbours;
  readonly #samples = new WeakMap<Totals, Samples>();
  readonly #quietUntilMs: Record<DelayName, number> = { syncMs: 0, roundTripMs: 0, loopDelayMs: 0 };
  #sampledMs: number;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#sampledMs = replica.clock.monotonicMs();
  }

  tick(): void {
    const nowMs = this.#replica.clock.monotonicMs();
    if (nowMs - this.#sampledMs < sampleEveryMs) return;
    this.#sampledMs = nowMs;
    const { driver, peers } = this.#replica;
    const syncMs = this.#sample(driver.meter.logSync);
    const loopDelayMs = this.#sample(driver.meter.loopDelayByTime);
    const trips = [...peers.all.values()].flatMap(({ roundTrips }) => this.#sample(roundTrips) ?? []);
    this.values = {
      ...(syncMs !== undefined && { syncMs }),
      // Report the shortest round trip. Every member has a slow trip to a member with a bad link, but only that member has
      // no fast one.
      ...(trips.length > 0 && { roundTripMs: Math.min(...trips) }),
      ...(loopDelayMs !== undefined && { loopDelayMs }),
    };
    for (const name of longDelaysOf(this.values)) {
      if (nowMs < this.#quietUntilMs[name]) continue;
      this.#quietUntilMs[name] = nowMs + warnEveryMs;
      this.#replica.log("warn", `On this member ${delaySentence(name, this.values[name]!)}: ${advice[name]}`);
    }
  }

  #sample(histogram: Totals): number | undefined {
    const samples = this.#samples.get(histogram) ?? new Samples();
    this.#samples.set(histogram, samples);
    samples.take(histogram, this.#sampledMs);
    return samples.medianMs;
  }
}
