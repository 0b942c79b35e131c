/**
 * Proves a history strictly serializable. A watch supplies the serial order: the changes of each revision. Each attempt that
 * writes also puts a key with its own name, so the order shows which attempts were applied, also after an unknown outcome.
 * The checker then runs each transaction alone at its position, and compares the order with real time.
 */
import { type Done, isWrite, replay, type State } from "./model.ts";

export interface RecordedAttempt {
  readonly name: string;
  readonly steps: Done[];
  /** The highest revision that any call had reported when this attempt began. */
  readonly floor: number;
}

export interface RecordedCall {
  readonly attempts: RecordedAttempt[];
  outcome?: "committed" | "thrown" | "not-done" | "unknown";
  revision?: number;
}

export class SerializabilityChecker {
  readonly calls: RecordedCall[] = [];
  /** The highest revision that a call has reported. Whatever begins now must be ordered after it. */
  floor = 1;
  /** By revision. An empty database has revision 1. */
  readonly #states: State[] = [new Map(), new Map()];
  readonly #applied = new Map<string, number[]>();

  get lastRevision(): number {
    return this.#states.length - 1;
  }

  /** `changes` has undefined for a deletion. */
  addRevision(revision: number, changes: [string, string | undefined][], attempts: string[]): void {
    if (revision !== this.#states.length) throw new Error(`The watch has skipped to revision ${revision}`);
    const state = new Map(this.#states.at(-1));
    for (const [key, value] of changes)
      if (value === undefined) state.delete(key);
      else state.set(key, value);
    this.#states.push(state);
    for (const name of attempts) this.#applied.set(name, [...(this.#applied.get(name) ?? []), revision]);
  }

  /** Notes that a call has ended with this revision. */
  reported(revision: number): void {
    this.floor = Math.max(this.floor, revision);
  }

  wasApplied({ attempts }: RecordedCall): boolean {
    return attempts.some(({ name }) => this.#applied.has(name));
  }

  /** Throws at the first violation. */
  check(): void {
    for (const call of this.calls) {
      this.#checkCall(call);
      for (const attempt of call.attempts) this.#checkSnapshot(attempt);
    }
  }

  #checkCall({ attempts, outcome, revision }: RecordedCall): void {
    const last = attempts.at(-1);
    if (last === undefined) return;
    const applied = attempts.flatMap(({ name }) => this.#applied.get(name) ?? []);
    if (applied.length > 1) fail("applied twice", last, `at the revisions ${applied}`);
    const [at] = applied;
    if (at !== undefined && (!this.#applied.has(last.name) || !["committed", "unknown"].includes(outcome)))
      fail("wrong outcome", last, `it is ${outcome}, but an attempt was applied at revision ${at}`);
    const writes = last.steps.some(({ step }) => isWrite(step));
    if (outcome === "committed" && writes && at !== revision)
      fail("wrong outcome", last, `it reports revision ${revision}, and was applied at ${at}`);
    if (at !== undefined) this.#checkAt(last, at - 1, at);
    else if (outcome === "committed" && revision !== undefined) this.#checkAt(last, revision, revision);
  }

  #checkAt(attempt: RecordedAttempt, before: number, revision: number): void {
    if (before < attempt.floor)
      fail("not in real-time order", attempt, `it is before revision ${attempt.floor}`);
    const { after, difference } = replay(this.#states[before], attempt.steps);
    if (difference !== undefined)
      fail("not serializable", attempt, `after revision ${before}, ${difference}`);
    const [found, wanted] = [this.#states[revision], after].map((state) => JSON.stringify([...state].sort()));
    if (found !== wanted) fail("wrong writes", attempt, `revision ${revision} is ${found}, not ${wanted}`);
  }

  /** Also an attempt that fails sees only a state that has existed. */
  #checkSnapshot(attempt: RecordedAttempt): void {
    for (let revision = attempt.floor; revision <= this.lastRevision; revision++)
      if (replay(this.#states[revision], attempt.steps).difference === undefined) return;
    fail("no such state", attempt, `no revision from ${attempt.floor} on explains its reads`);
  }
}

function fail(kind: string, { name, steps }: RecordedAttempt, details: string): never {
  const lines = steps.map((done) => `  ${JSON.stringify(done).slice(0, 300)}`);
  throw new Error([`${kind}: the attempt ${name}: ${details}`, ...lines].join("\n"));
}
