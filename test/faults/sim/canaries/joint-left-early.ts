import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader ends a joint configuration before the joint configuration is committed.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: "if (!this.#configurations.isSettled || !leadership.hasCommittedInTerm || leadership.isTransferring)",
      to: "if (!leadership.hasCommittedInTerm || leadership.isTransferring)",
    },
    {
      file: "src/service/members/configuration-changes.ts",
      from: "    const mayChange = driver.isReady && raft.isSettled && !raft.isTransferring;",
      to: "    const mayChange = driver.isReady && !raft.isTransferring;",
    },
  ],
  kinds: ["join", "replace", "remove"],
  runsMax: 100,
};
