import { assert } from "../../../src/lib/assert.ts";
import { type Configuration, Explored } from "./configuration.ts";
import { type KeyHistory, missing, type Step, unread } from "./key-history.ts";
import type { Operation } from "./operation.ts";

/** A complete order, or else the longest one. */
export interface Found {
  readonly isComplete: boolean;
  readonly best: Configuration;
}

/**
 * Thrown when the search has reached its limit of configurations without an answer. `best` is the longest order so far.
 */
export class SearchExhausted extends Error {
  override readonly name = "SearchExhausted";
  readonly best: Configuration;

  constructor(best: Configuration) {
    super("the search for an order of events has looked at as many configurations as it may");
    this.best = best;
  }
}

/**
 * Searches an order of all steps, with unknown writes where they help, in which a register gives the recorded answers
 * and steps that did not overlap keep their order. The algorithm is that of Wing and Gong, with Lowe's memory of the
 * configurations that were seen. A step may come next if it started no later than `low` ended, because then no step
 * without a place ended before it started.
 *
 * If there is an order at all, then there is one that also obeys the rules below. So the search tries only such orders.
 * To prove a rule, take any order that completes a configuration. The rule changes the rest of it into another valid
 * order:
 *
 * 1. A read that may come next and finds its value comes next. A read changes nothing, so it can move to this place.
 * 2. An unknown write stands directly before a step that needs it, and is left out otherwise. Look at the step after
 *    it. If there is none, or if it is a write, no step sees the unknown write. If it is a remove, then either the key
 *    had a value anyway, or the remove needs the unknown write. If it is a read, then either the read finds its value
 *    anyway, or it needs the unknown write. An unknown write that is not needed can be left out: after the next step
 *    the register holds the same, because a remove always leaves the key missing. No step moves across another write,
 *    and each time there is one unknown write less, so this ends.
 * 3. Of the steps that do the same (write one value, or remove) and may come next, the one that ends first comes first.
 *    If it came second, the two could change places. Each step that came before it started before its end, and so
 *    before the end of the other one too. The same is true of blocks. A block is the only put of a value together with
 *    all reads of that value, if all of them may come next. A block cannot be split, no other step sees which of two
 *    blocks came first, and the first end in a block counts.
 * 4. Of the unknown writes of one value, the one that started first is used. If several may come next, each of them may
 *    also come at any later place, so only their number matters. For the same reason it is better to have used fewer of
 *    them, value by value.
 * 5. If a remove needs an unknown put of any value, it uses one whose value no read found, if there is one. Only
 *    another remove could need that put, and it can use the other put instead.
 * 6. Let a read of a value have no place yet, and let all other remaining writes of this value start after that read
 *    ended. Then this value is not overwritten, and no remove uses up an unknown put of it.
 */
export class Search {
  readonly #history: KeyHistory;

  constructor(history: KeyHistory) {
    this.#history = history;
  }

  /** Throws `SearchExhausted` after `configurationsMax` configurations. */
  run(configurationsMax: number): Found {
    const { length } = this.#history.steps;
    return this.#runDeep(Math.min(configurationsMax, 2 * length + 1000)) ?? this.#runWide(configurationsMax);
  }

  /**
   * Searches depth first, in the order of the deadlines. If there is an order, this finds it almost directly. If there
   * is none, this may take too long, because it meets the better configurations, with fewer unknown writes, after the
   * worse ones. So it gives up after `configurationsMax` configurations and returns undefined.
   */
  #runDeep(configurationsMax: number): Found | undefined {
    const explored = new Explored();
    const stack = [this.#first()];
    let best = this.#first();
    for (let looked = 0; looked < configurationsMax; looked++) {
      const next = stack.pop();
      if (next === undefined) return { isComplete: false, best };
      if (next.count > best.count) best = next;
      if (next.count === this.#history.steps.length) return { isComplete: true, best };
      if (explored.add(next)) stack.push(...this.#following(next));
    }
    return undefined;
  }

  /**
   * Searches breadth first, by the number of steps in the order. For each number only the best configurations continue.
   */
  #runWide(configurationsMax: number): Found {
    const layers: Explored[] = [];
    const add = (to: Configuration) => {
      layers[to.count] ??= new Explored();
      layers[to.count]!.add(to);
    };
    let best = this.#first();
    add(best);
    let looked = 0;
    for (let count = best.count; count < layers.length; count++) {
      for (const next of layers[count]?.best() ?? []) {
        best = next;
        if (count === this.#history.steps.length) return { isComplete: true, best };
        if (looked++ === configurationsMax) throw new SearchExhausted(best);
        for (const to of this.#following(next)) add(to);
      }
      delete layers[count];
    }
    return { isComplete: false, best };
  }

  #first(): Configuration {
    const { unknown, initial } = this.#history;
    const start = { value: initial, used: unknown.map(() => 0), placed: [] };
    const nothing = { ...start, low: 0, open: [], count: 0, parent: undefined };
    return this.#settle(nothing, this.#history.startedBetween(-1, 0), start);
  }

  /** Returns the configurations that follow with one more write. The last one should be tried first. */
  #following(from: Configuration): Configuration[] {
    const mayOverwrite = !this.#strands(from, from.value, from.used);
    return this.#candidates(from).flatMap((at) => {
      const { kind, value } = this.#history.steps[at]!;
      const isSame = kind === "write" && value === from.value;
      return mayOverwrite || isSame ? this.#place(from, at) : [];
    });
  }

  /**
   * Returns the open steps to try. Of steps that do the same it returns the one with the first deadline (rule 3). The
   * last one should be tried first.
   */
  #candidates({ low, open }: Configuration): number[] {
    const { steps, deadlines } = this.#history;
    const now = steps[low]!.end;
    const candidates = new Map<string, number>();
    const readEnds = new Map<number, number>();
    for (const at of open) {
      const { kind, value, end } = steps[at]!;
      if (kind === "read" && !readEnds.has(value)) readEnds.set(value, end);
      const same = this.#isBlock(steps[at]!, now) ? "block" : `${kind} ${value}`;
      const other = candidates.get(same);
      if (other === undefined || deadlines[at]! < deadlines[other]!) candidates.set(same, at);
    }
    // A heuristic: if a read waits for a value, a write of this value is as urgent as that read.
    const urgency = (at: number) => Math.min(deadlines[at]!, readEnds.get(steps[at]!.value) ?? Infinity);
    return [...candidates.values()].sort((a, b) => urgency(b) - urgency(a));
  }

  #isBlock({ kind, value }: Step, now: number): boolean {
    const history = this.#history;
    return kind === "write" && history.isPutOnce(value) && history.readEndAfter(value, now) === Infinity;
  }

  /** Returns the configurations in which step `at` comes next, if necessary directly after an unknown write. */
  #place(from: Configuration, at: number): Configuration[] {
    const { kind, value, source } = this.#history.steps[at]!;
    const without = from.open.filter((each) => each !== at);
    if (kind === "write" || (kind === "remove" && from.value !== missing))
      return [this.#settle(from, without, { value, used: from.used, placed: [source] })];
    if (kind === "read") {
      const supply = this.#use(from, value);
      return supply === undefined ? [] : [this.#settle(from, from.open, { ...supply, value })];
    }
    return this.#suppliesOfRemove(from).map(({ used, placed }) =>
      this.#settle(from, without, { value: missing, used, placed: [...placed, source] }),
    );
  }

  /** Returns the unknown puts that can supply a value to a remove, while the key is missing. */
  #suppliesOfRemove(from: Configuration): Supply[] {
    const any = this.#use(from, unread);
    if (any !== undefined) return [any];
    const supplies: Supply[] = [];
    for (const { value } of this.#history.unknown) {
      const supply = value === missing ? undefined : this.#use(from, value);
      if (supply !== undefined && !this.#strands(from, value, supply.used)) supplies.push(supply);
    }
    return supplies;
  }

  /** Lets one more unknown write of a value take effect. Returns undefined if none has started. */
  #use({ low, used }: Configuration, value: number): Supply | undefined {
    const { steps, unknown } = this.#history;
    const group = this.#history.unknownOf(value);
    if (group === undefined) return undefined;
    const source = unknown[group]!.sources[used[group]!];
    if (source === undefined || source.start > steps[low]!.end) return undefined;
    return { used: used.with(group, used[group]! + 1), placed: [source] };
  }

  /**
   * Whether a read would never find its value, if the register loses this value and `used` unknown writes are used
   * (rule 6).
   */
  #strands({ low, open }: Configuration, value: number, used: readonly number[]): boolean {
    const { steps, unknown } = this.#history;
    const now = steps[low]!.end;
    let readEnd = this.#history.readEndAfter(value, now);
    let writeStart = this.#history.writeStartAfter(value, now);
    for (const at of open) {
      const { kind, value: other, start, end } = steps[at]!;
      if (other !== value) continue;
      if (kind === "read") readEnd = Math.min(readEnd, end);
      else writeStart = Math.min(writeStart, start);
    }
    const group = this.#history.unknownOf(value);
    const next = group === undefined ? undefined : unknown[group]!.sources[used[group]!];
    return readEnd < Math.min(writeStart, next?.start ?? Infinity);
  }

  /** Gives a place to each read that finds its value, and moves `low` forward, which may open new steps. */
  #settle(
    parent: Configuration,
    opened: readonly number[],
    { value, used, placed }: Supply & { readonly value: number },
  ): Configuration {
    const { steps } = this.#history;
    const allPlaced = [...placed];
    let low = parent.low;
    let open = opened.toSorted((a, b) => a - b);
    while (low < steps.length) {
      const isFound = (at: number) => steps[at]!.kind === "read" && steps[at]!.value === value;
      for (const at of open) if (isFound(at)) allPlaced.push(steps[at]!.source);
      open = open.filter((at) => !isFound(at));
      if (open[0] === low) break;
      const next = this.#nextLow(low, open);
      open = [...open, ...this.#history.startedBetween(low, next)].sort((a, b) => a - b);
      low = next;
    }
    const count = this.#history.startedCount(low) - open.length;
    assert(
      parent.parent === undefined || count > parent.count,
      "every configuration places more than its parent",
    );
    return { low, open, value, used, count, placed: allPlaced, parent };
  }

  /** Returns the first step without a place, after `low` has got one. The steps in `open` have none. */
  #nextLow(low: number, open: readonly number[]): number {
    const { steps } = this.#history;
    const { end } = steps[low]!;
    let next = low + 1;
    while (next < steps.length && next !== open[0] && steps[next]!.start <= end) next++;
    return next;
  }
}

interface Supply {
  readonly used: readonly number[];
  readonly placed: readonly Operation[];
}
