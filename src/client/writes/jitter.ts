/**
 * The step by which the fraction varies: the next one is `(fraction + goldenRatio) % 1`. This spreads the fractions evenly
 * between 0 and 1: 0.62, 0.24, 0.85, 0.47, ...
 */
const goldenRatio = 0.618034;

/** Varies the pauses after conflicts, so that clients that conflict on a key do not all retry at the same moment. */
export class Jitter {
  readonly #newName: () => string;
  #fraction: number | undefined;

  /** `newName` returns a random string, so that each client begins with another fraction. */
  constructor(newName: () => string) {
    this.#newName = newName;
  }

  /** Returns which fraction of the longest pause to wait, from 0 to 1. */
  next(): number {
    this.#fraction = ((this.#fraction ?? placeIn(this.#newName())) + goldenRatio) % 1;
    return this.#fraction;
  }
}

/** Hashes a string to a number from 0 to 1. */
function placeIn(text: string): number {
  let place = 0;
  for (const character of text) place = (place * 31 + character.charCodeAt(0) * goldenRatio) % 1;
  return place;
}
