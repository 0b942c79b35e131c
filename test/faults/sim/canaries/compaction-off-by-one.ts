import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A segment of the log is removed although the store lacks the last entry of the segment.",
  edits: [
    {
      file: "src/raftlog/compaction.ts",
      from: "first.to > upTo + 1)",
      to: "first.to > upTo + 2)",
    },
  ],
  runsMax: 50,
};
