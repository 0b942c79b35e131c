import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "The store reports the entry before its last one as the last entry that it contains, so a restart applies an entry twice.",
  edits: [
    {
      file: "src/replica/applier.ts",
      from: "    this.#options.store.seal(this.applied);",
      to: "    this.#options.store.seal({ index: this.#appliedIndex - 1, term: this.#appliedTerm });",
    },
  ],
  runsMax: 100,
};
