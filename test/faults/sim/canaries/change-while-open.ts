import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader begins a change of the members before the previous change is committed.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: "if (!this.#configurations.isSettled || !leadership.hasCommittedInTerm || leadership.isTransferring)",
      to: "if (!leadership.hasCommittedInTerm || leadership.isTransferring)",
    },
  ],
  kinds: ["join", "remove"],
  runsMax: 100,
};
