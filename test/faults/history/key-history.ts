import { assert } from "../../../src/lib/assert.ts";
import type { Operation } from "./operation.ts";

/** The value of a key that does not exist. */
export const missing = 0;
/** Stands for every value that no client has read. No answer tells these values apart, so they count as one. */
export const unread = 1;

/**
 * An operation that succeeded, as an action on a register:
 * - read: finds `value` and changes nothing. A get is a read, and a delete that found no key is a read of `missing`.
 * - write: sets `value`, whatever the register held. A put is a write, and a delete whose client does not know whether
 *   the key existed is a write of `missing`.
 * - remove: finds any value except `missing`, and sets `missing`.
 */
export interface Step {
  readonly kind: "read" | "write" | "remove";
  readonly value: number;
  readonly start: number;
  readonly end: number;
  readonly source: Operation;
}

/** The writes of one value whose outcome is unknown, in the order of their starts. */
export interface UnknownWrites {
  readonly value: number;
  readonly sources: readonly Operation[];
}

/** The operations on one key, with values as small numbers, and tables for the search. */
export class KeyHistory {
  /** The operations that succeeded, in the order of their ends. A number named `at` is an index into this array. */
  readonly steps: readonly Step[];
  readonly unknown: readonly UnknownWrites[];
  readonly initial: number;
  /** All operations on the key, also the failed ones, in their original order. */
  readonly operations: readonly Operation[];
  /**
   * For each step the latest time at which it can take effect. This is its end or, for a value that is put only once,
   * the end of the first read.
   */
  readonly deadlines: readonly number[];
  readonly #putOnce: ReadonlySet<number>;
  /** The steps in the order of their starts. */
  readonly #byStart: readonly number[];
  readonly #startedCounts: readonly number[];
  readonly #texts: readonly (string | undefined)[];
  readonly #unknownOf = new Map<number, number>();
  readonly #reads = new Map<number, FirstAfter>();
  readonly #writes = new Map<number, FirstAfter>();

  constructor(operations: readonly Operation[], initial: string | undefined) {
    this.operations = operations;
    const names = new ValueNames(operations);
    this.initial = names.of(initial);
    for (const { operation, value, start, end } of operations) {
      assert(operation !== "put" || value !== undefined, "a put says what was put");
      assert(
        start < end && Number.isFinite(end - start),
        "an operation ends after it starts, at a finite time",
      );
    }
    const done = operations.filter(({ outcome }) => outcome === "ok");
    this.steps = done.map((source) => toStep(source, names)).sort((a, b) => a.end - b.end);
    this.unknown = groupUnknown(operations, names);
    for (const [group, { value }] of this.unknown.entries()) this.#unknownOf.set(value, group);
    this.#texts = names.texts;
    this.#byStart = [...this.steps.keys()].sort((a, b) => this.steps[a]!.start - this.steps[b]!.start);
    this.#startedCounts = this.#countStarted();
    this.#putOnce = this.#findPutOnce();
    this.deadlines = this.#findDeadlines();
    for (const at of this.#byStart.toReversed()) {
      const { kind, value, start, end } = this.steps[at]!;
      const table = kind === "read" ? this.#reads : this.#writes;
      if (!table.has(value)) table.set(value, new FirstAfter());
      table.get(value)!.addEarlier(start, kind === "read" ? end : start);
    }
  }

  /** Returns how many steps started no later than step `at` ended. */
  startedCount(at: number): number {
    return this.#startedCounts[at] ?? this.steps.length;
  }

  /**
   * Returns the steps that started after step `from` ended and no later than step `to` ended. With -1 as `from` it
   * returns all steps from the beginning.
   */
  startedBetween(from: number, to: number): readonly number[] {
    return this.#byStart.slice(from < 0 ? 0 : this.startedCount(from), this.startedCount(to));
  }

  /**
   * Whether all reads of this value must have read the same write, because there is only one. True for `unread`, and
   * false for `missing`.
   */
  isPutOnce(value: number): boolean {
    return this.#putOnce.has(value);
  }

  /** Returns the first end among the reads of a value that start after `time`. */
  readEndAfter(value: number, time: number): number {
    return this.#reads.get(value)?.firstAfter(time) ?? Infinity;
  }

  /** Returns the first start after `time` among the writes of a value. */
  writeStartAfter(value: number, time: number): number {
    return this.#writes.get(value)?.firstAfter(time) ?? Infinity;
  }

  /** Returns the index in `unknown` of the writes of this value, or undefined. */
  unknownOf(value: number): number | undefined {
    return this.#unknownOf.get(value);
  }

  /** Returns the text of a value, or undefined for `missing` and `unread`. */
  textOf(value: number): string | undefined {
    return this.#texts[value];
  }

  #findPutOnce(): Set<number> {
    const all = [...this.steps.filter(({ kind }) => kind !== "read"), ...this.unknown.flatMap(eachWrite)];
    const counts = new Map([[this.initial, 1]]);
    for (const { value } of all) counts.set(value, (counts.get(value) ?? 0) + 1);
    const once = [...counts].filter(([value, count]) => value !== missing && count === 1);
    return new Set([unread, ...once.map(([value]) => value)]);
  }

  #findDeadlines(): number[] {
    const firstRead = new Map<number, number>();
    for (const { kind, value, end } of this.steps)
      if (kind === "read" && !firstRead.has(value)) firstRead.set(value, end);
    return this.steps.map(({ kind, value, end }) =>
      kind === "write" && this.isPutOnce(value) ? Math.min(end, firstRead.get(value) ?? end) : end,
    );
  }

  #countStarted(): number[] {
    let count = 0;
    return this.steps.map(({ end }) => {
      while (count < this.#byStart.length && this.steps[this.#byStart[count]!]!.start <= end) count++;
      return count;
    });
  }
}

/** Finds the smallest number among all that belong to a later time. */
class FirstAfter {
  /** From the last time to the first. Each element has the smallest number of its own time and all later ones. */
  readonly #least: { readonly time: number; readonly number: number }[] = [];

  addEarlier(time: number, number: number): void {
    this.#least.push({ time, number: Math.min(number, this.#least.at(-1)?.number ?? Infinity) });
  }

  firstAfter(time: number): number {
    let [later, limit] = [0, this.#least.length];
    while (later < limit) {
      const middle = (later + limit) >>> 1;
      if (this.#least[middle]!.time > time) later = middle + 1;
      else limit = middle;
    }
    return this.#least[later - 1]?.number ?? Infinity;
  }
}

/** Gives a number to each value that a client has read. */
class ValueNames {
  readonly texts: (string | undefined)[] = [undefined, undefined];
  readonly #numbers = new Map<string, number>();

  constructor(operations: readonly Operation[]) {
    for (const { operation, outcome, value } of operations) {
      if (operation !== "get" || outcome !== "ok" || value === undefined || this.#numbers.has(value))
        continue;
      this.#numbers.set(value, this.texts.length);
      this.texts.push(value);
    }
  }

  of(text: string | undefined): number {
    return text === undefined ? missing : (this.#numbers.get(text) ?? unread);
  }
}

function toStep(source: Operation, names: ValueNames): Step {
  const { operation, value, existed, start, end } = source;
  const step = { value: missing, start, end, source };
  if (operation === "get") return { ...step, kind: "read", value: names.of(value) };
  if (operation === "put") return { ...step, kind: "write", value: names.of(value) };
  if (existed === undefined) return { ...step, kind: "write" };
  return { ...step, kind: existed ? "remove" : "read" };
}

function eachWrite({ value, sources }: UnknownWrites): { readonly value: number }[] {
  return sources.map(() => ({ value }));
}

function groupUnknown(operations: readonly Operation[], names: ValueNames): UnknownWrites[] {
  const groups = new Map<number, Operation[]>();
  for (const source of operations) {
    if (source.outcome !== "unknown" || source.operation === "get") continue;
    const value = source.operation === "delete" ? missing : names.of(source.value);
    const group = groups.get(value);
    if (group === undefined) groups.set(value, [source]);
    else group.push(source);
  }
  return [...groups].map(([value, sources]) => ({
    value,
    sources: sources.sort((a, b) => a.start - b.start),
  }));
}
