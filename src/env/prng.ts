/**
 * A generator of pseudo-random integers (the sfc32 algorithm). The same seed gives the same numbers. Use `fork` to give each
 * component its own generator.
 */
export class Prng {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** `seed` may be any safe integer. */
  constructor(seed: number) {
    this.#a = seed >>> 0;
    this.#b = Math.floor(Math.abs(seed) / 0x1_0000_0000) >>> 0;
    this.#c = 0x9e3779b9;
    for (let round = 0; round < 12; round++) this.u32();
  }

  u32(): number {
    const sum = (((this.#a + this.#b) >>> 0) + this.#counter) >>> 0;
    this.#counter = (this.#counter + 1) >>> 0;
    this.#a = (this.#b ^ (this.#b >>> 9)) >>> 0;
    this.#b = (this.#c + (this.#c << 3)) >>> 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) >>> 0;
    return sum;
  }

  /** Returns a uniformly distributed integer from `min` to `max`, inclusive. */
  int(min: number, max: number): number {
    const span = max - min + 1;
    const limit = Math.floor(0x1_0000_0000 / span) * span;
    for (;;) {
      const drawn = this.u32();
      if (drawn < limit) return min + (drawn % span);
    }
  }

  /** Returns true with the probability `numerator` / `denominator`. */
  chance(numerator: number, denominator: number): boolean {
    return this.int(1, denominator) <= numerator;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.int(0, items.length - 1)]!;
  }

  /**
   * Returns a new generator seeded from this one. Give one to each component, so that extra draws in one component do not
   * change the numbers that the others get.
   */
  fork(): Prng {
    return new Prng(this.u32() + (this.u32() & 0x1f_ffff) * 0x1_0000_0000);
  }
}
