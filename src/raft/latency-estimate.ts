const samples = 5;

/**
 * How long something usually takes: the second longest of its last five times. So a single hang does not count, and times
 * that vary much are not underestimated.
 */
export class LatencyEstimate {
  ticks = 0;
  readonly #recent: number[] = new Array(samples).fill(0);
  #count = 0;

  add(ticks: number): void {
    this.#recent[this.#count++ % samples] = ticks;
    let longest = 0;
    this.ticks = 0;
    for (const each of this.#recent) {
      this.ticks = Math.max(this.ticks, Math.min(longest, each));
      longest = Math.max(longest, each);
    }
  }
}
