import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A learner campaigns when it hears no leader.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: "const mayLead = this.#configurations.mayLead(id) && ",
      to: "const mayLead = ",
    },
  ],
  kinds: ["join", "isolate", "kill"],
  runsMax: 50,
};
