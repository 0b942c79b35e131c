import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Each candidate claims that the leader asked it to campaign.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: "    this.#requestVotes(this.#term, { preVote: false, isTransfer });",
      to: "    this.#requestVotes(this.#term, { preVote: false, isTransfer: true });",
    },
  ],
  runsMax: 20,
};
