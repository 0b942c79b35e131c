import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader begins a change of the voters although no majority of the future voters answers.",
  edits: [
    {
      file: "src/service/members/voter-changes.ts",
      from: `      if (id === nodeId) return true;`,
      to: `      if (id !== "") return true;`,
    },
    {
      file: "src/service/members/voter-changes.ts",
      from: "if (id === identity.nodeId) return raft.getState().durable >= index;",
      to: `if (id !== "") return true;`,
    },
  ],
  story: "removalBesideDeadVoter",
  runsMax: 10,
};
