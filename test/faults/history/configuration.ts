import type { Operation } from "./operation.ts";

/**
 * A state of the search: how far one order of events has come. It tells which steps have a place in the order, and
 * which value the register has after them.
 *
 * Steps are numbered by their end. All steps before `low` have a place, and `low` has none. Of the later steps, those
 * that started before `low` ended have a place unless `open` contains them. All others have none. So the size of this
 * state depends on the number of concurrent operations, and not on the length of the history.
 */
export interface Configuration {
  readonly low: number;
  /** The steps that may come next, in the order of their ends. The first one is `low`. */
  readonly open: readonly number[];
  readonly value: number;
  /** For each value, how many unknown writes of it took effect. These are the ones that started first. */
  readonly used: readonly number[];
  /** How many steps have a place in the order. */
  readonly count: number;
  /** The operations that this configuration adds to the order of its `parent`. */
  readonly placed: readonly Operation[];
  readonly parent: Configuration | undefined;
}

/**
 * The configurations that the search has seen. If two differ only in the unknown writes that they used, and one used no
 * more of any value than the other, only that one is kept.
 */
export class Explored {
  readonly #best = new Map<string, Configuration[]>();

  /** Adds a configuration. Returns false if an equal or better one is already known. */
  add(configuration: Configuration): boolean {
    const { low, open, value, used } = configuration;
    const rest = `${low}:${value}:${open.join()}`;
    const like = this.#best.get(rest);
    if (like === undefined) {
      this.#best.set(rest, [configuration]);
      return true;
    }
    if (like.some((other) => isAtMost(other.used, used))) return false;
    this.#best.set(rest, [configuration, ...like.filter((other) => !isAtMost(used, other.used))]);
    return true;
  }

  /** Returns the configurations that were kept. */
  best(): Configuration[] {
    return [...this.#best.values()].flat();
  }
}

function isAtMost(used: readonly number[], other: readonly number[]): boolean {
  return used === other || used.every((count, group) => count <= other[group]!);
}
