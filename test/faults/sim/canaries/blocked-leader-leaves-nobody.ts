import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader steps down although the other voters form no quorum.",
  edits: [
    {
      file: "src/replica/replication-check.ts",
      from: "hasSuccessor && isBlocked",
      to: "isBlocked",
    },
  ],
  story: "holeWithoutSuccessor",
  runsMax: 5,
};
