import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A member repeats a write without a session as soon as it knows a later term, before it has applied one.",
  edits: [
    {
      file: "src/service/tagged-writes.ts",
      from: "isOver(attempt, this.#replica.driver.applied,",
      to: "isOver(attempt, { ...this.#replica.driver.applied, term: this.#replica.raft.term },",
    },
  ],
  story: "unnoticedFailovers",
  runsMax: 10,
};
