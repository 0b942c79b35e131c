import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader hands over to its only running follower, whose own link is at fault.",
  edits: [
    {
      file: "src/replica/leadership/policy.ts",
      from: 'report !== "stale" && acceptsRequests,\n    needsQuorum: true,',
      to: 'report !== "stale" && acceptsRequests,',
    },
  ],
  story: "holeAtOnlyFollower",
  runsMax: 5,
};
