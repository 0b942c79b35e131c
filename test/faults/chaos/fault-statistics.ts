import type { Fault } from "./fault.ts";

/** Counts the faults that began and the faults that had an effect, and measures the gaps between them. */
export class FaultStatistics {
  readonly #counts = new Map<string, { begun: number; met: number }>();
  #beats = 0;
  #lastBeatMs = performance.now();
  #longestGapMs = 0;

  /** `faults` are all faults. The statistics include those that never began. */
  constructor(faults: readonly Fault[]) {
    for (const { name } of faults) this.#counts.set(name, { begun: 0, met: 0 });
  }

  /** Counts the start of a fault. `isBeat` is true for the faults that must follow each other closely. */
  began(fault: Fault, isBeat: boolean): void {
    this.#counts.get(fault.name)!.begun++;
    if (!isBeat) return;
    this.#beats++;
    this.ended();
  }

  /** Counts a fault that is over and had an effect. */
  met(fault: Fault): void {
    this.#counts.get(fault.name)!.met++;
  }

  /** The faults that had no effect in the whole run. */
  get idle(): string[] {
    return [...this.#counts].filter(([, { met }]) => met === 0).map(([name]) => name);
  }

  /** Ends the statistics. The time since the last fault counts as a gap, too. */
  ended(): void {
    const nowMs = performance.now();
    this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#lastBeatMs);
    this.#lastBeatMs = nowMs;
  }

  /** The number of kills, pauses and partitions. */
  get beats(): number {
    return this.#beats;
  }

  /** The longest time between the starts of two kills, pauses or partitions, in ms. */
  get longestGapMs(): number {
    return this.#longestGapMs;
  }

  /** Returns a text like `kill one 3, silence around one 1 of 2`, with the most frequent fault first. */
  describe(): string {
    const ordered = [...this.#counts].sort(([, one], [, other]) => other.begun - one.begun);
    const told = ordered.map(
      ([name, { begun, met }]) => `${name} ${met === begun ? met : `${met} of ${begun}`}`,
    );
    return told.join(", ");
  }
}
