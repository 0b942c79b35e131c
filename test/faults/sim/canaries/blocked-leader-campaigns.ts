import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader that has stepped down campaigns at once, and wins with its longer log.",
  edits: [
    {
      file: "src/raft/stalls.ts",
      from: "    if (this.abstains) return false;",
      to: "",
    },
  ],
  story: "holeAtLeader",
  runsMax: 20,
};
