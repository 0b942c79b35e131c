import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A new leader answers reads before it has committed an entry of its own term.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: "if (this.#leadership === undefined || !this.#leadership.hasCommittedInTerm) return { ok: false };",
      to: "if (this.#leadership === undefined) return { ok: false };",
    },
    {
      file: "src/replica/driver.ts",
      from: "return this.#raft.isLeader && this.#readyTerm === this.#raft.term && !this.#isRetired;",
      to: "return this.#raft.isLeader;",
    },
  ],
  runsMax: 200,
};
