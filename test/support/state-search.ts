/** Visits each state of a small model, as a model checker does, also with a fault planted in the product's source. */
import { readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { temporaryDirectory } from "./processes/processes.ts";

interface Model<State> {
  readonly initial: State;
  /** Equal for states that have the same future. */
  keyOf(state: State): string;
  /** The states that one step leads to, each with the name of its step. */
  stepsOf(state: State): [name: string, next: State][];
  /** Returns the guarantee that the state breaks. */
  violationOf(state: State): string | undefined;
}

interface Search {
  readonly states: number;
  readonly violation?: string;
  /** The steps that lead to the violation. */
  readonly steps?: readonly string[];
}

export function searchStates<State>(model: Model<State>): Search {
  const seen = new Fingerprints();
  const steps: string[] = [];
  const visit = (state: State): string | undefined => {
    if (!seen.add(model.keyOf(state))) return undefined;
    const violation = model.violationOf(state);
    if (violation !== undefined) return violation;
    for (const [name, next] of model.stepsOf(state)) {
      steps.push(name);
      const found = visit(next);
      if (found !== undefined) return found;
      steps.pop();
    }
    return undefined;
  };
  const violation = visit(model.initial);
  return { states: seen.size, ...(violation !== undefined && { violation, steps }) };
}

/** Keeps 64 bits of each key. Among 100 million states, the chance of any collision is one in 3,000. */
class Fingerprints {
  size = 0;
  #slots = new BigUint64Array(1 << 16);

  add(key: string): boolean {
    if (!this.#insert(Bun.hash.rapidhash(key) || 1n)) return false;
    if (2 * ++this.size > this.#slots.length) {
      const full = this.#slots;
      this.#slots = new BigUint64Array(2 * full.length);
      for (const fingerprint of full) if (fingerprint !== 0n) this.#insert(fingerprint);
    }
    return true;
  }

  #insert(fingerprint: bigint): boolean {
    const mask = this.#slots.length - 1;
    for (let at = Number(fingerprint & 0x3fff_ffffn) & mask; ; at = (at + 1) & mask) {
      if (this.#slots[at] === fingerprint) return false;
      if (this.#slots[at] !== 0n) continue;
      this.#slots[at] = fingerprint;
      return true;
    }
  }
}

/** Imports a copy of a file of the product in which `from`, which must occur once, is replaced by `to`. */
export function importWithFault(file: string, from: string, to: string) {
  const parts = readFileSync(file, "utf8").split(from);
  if (parts.length !== 2) throw new Error(`Cannot break ${file}: ${from} occurs ${parts.length - 1} times`);
  const path = join(temporaryDirectory(), basename(file));
  const absolute = (_, imported) => `from ${JSON.stringify(resolve(dirname(file), imported))}`;
  writeFileSync(path, parts.join(to).replaceAll(/from "(\.[^"]+)"/g, absolute));
  return import(path);
}
