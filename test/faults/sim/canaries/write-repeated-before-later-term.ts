import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A member repeats a write without a session as soon as it knows a later term, before it has applied one.",
  edits: [
    {
      file: "src/service/tagged-writes.ts",
      from: "term < this.#replica.driver.applied.term",
      to: "term < this.#replica.raft.term",
    },
  ],
  story: "unnoticedFailovers",
  runsMax: 10,
};
