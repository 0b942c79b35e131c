import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader stays although its entries reach no quorum.",
  edits: [
    {
      file: "src/replica/leadership/leadership-job.ts",
      from: "replication.isBlocked,",
      to: "false,",
    },
  ],
  story: "holeAtLeader",
  runsMax: 5,
};
