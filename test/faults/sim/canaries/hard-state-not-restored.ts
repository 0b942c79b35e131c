import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A node forgets its vote when it restarts.",
  edits: [
    {
      file: "src/replica/make-raft.ts",
      from: `    hardState,
    log,`,
      to: `    hardState: { ...hardState, vote: undefined },
    log,`,
    },
  ],
  runsMax: 50,
};
