import type { Prng } from "../../../src/env/prng.ts";
import type { Timeline } from "./timeline.ts";

/** What the network does to frames. It may change while frames are on their way. */
export interface NetWeather {
  /** The latency in one direction, for each delivery. */
  latencyMsMin: number;
  latencyMsMax: number;
  /** How many of 1000 frames are lost. */
  lossPerMille: number;
  /** How many of 1000 frames arrive twice, the second time later. Requests are never doubled. */
  duplicatePerMille: number;
  /** How many of 1000 frames are delayed, so that later frames overtake them. */
  delayPerMille: number;
  delayMsMax: number;
  /** Bytes are delivered in pieces of random size, and some writes accept only a part of the bytes. */
  isChopped: boolean;
}

/**
 * How often each event has happened. Most numbers count frames. `held` counts writes that waited for a healing, and
 * `resets` counts sides that learned of a reset. `silenced` and `retransmitted` count directions of connections whose
 * bytes a silence took, and that delivered them late. `unansweredDials` counts dials without an answer.
 */
export interface NetCounts {
  delivered: number;
  lost: number;
  duplicated: number;
  delayed: number;
  held: number;
  resets: number;
  silenced: number;
  retransmitted: number;
  unansweredDials: number;
  hangingLookups: number;
}

/**
 * The state that all connections of a network share. Each kind of fault has its own random stream, so that one kind
 * does not change the others.
 */
export class Sky {
  readonly timeline: Timeline;
  readonly weather: NetWeather;
  readonly counts: NetCounts = {
    delivered: 0,
    lost: 0,
    duplicated: 0,
    delayed: 0,
    held: 0,
    resets: 0,
    silenced: 0,
    retransmitted: 0,
    unansweredDials: 0,
    hangingLookups: 0,
  };
  readonly loss: Prng;
  readonly duplicate: Prng;
  readonly delay: Prng;
  readonly chop: Prng;
  readonly #latency: Prng;

  constructor(timeline: Timeline, prng: Prng, weather: NetWeather) {
    this.timeline = timeline;
    this.weather = weather;
    this.#latency = prng.fork();
    this.loss = prng.fork();
    this.duplicate = prng.fork();
    this.delay = prng.fork();
    this.chop = prng.fork();
  }

  latencyMs(): number {
    return between(this.#latency, this.weather.latencyMsMin, this.weather.latencyMsMax);
  }
}

/** Returns a random moment between two others. Draws no random number when the two are equal. */
export function between(prng: Prng, min: number, max: number): number {
  return max > min ? min + ((max - min) * prng.u32()) / 0x1_0000_0000 : min;
}
