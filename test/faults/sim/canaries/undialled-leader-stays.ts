import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader stays although no follower can dial it.",
  edits: [
    {
      file: "src/replica/leadership/leadership-job.ts",
      from: "forwarding.isUndialled,",
      to: "false,",
    },
  ],
  story: "nobodyCanDialLeader",
  runsMax: 5,
};
