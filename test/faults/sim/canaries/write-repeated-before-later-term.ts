import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A member repeats a write without a session as soon as it knows a later term, before it has applied one.",
  edits: [
    {
      file: "src/service/tagged-writes.ts",
      from: "this.#oldestTerm < this.#replica.driver.applied.term",
      to: "this.#oldestTerm < this.#replica.raft.term",
    },
    {
      file: "src/service/tagged-writes.ts",
      from: "attempt.term >= applied.term",
      to: "attempt.term >= this.#replica.raft.term",
    },
  ],
  story: "unnoticedFailovers",
  runsMax: 10,
};
