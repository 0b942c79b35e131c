import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Merges drop a version one revision too early, while the oldest readable revision still needs it.",
  edits: [
    {
      file: "src/leveldb/compaction/merge.ts",
      from: "(sequence < previous && previous > open.floor)",
      to: "(sequence < previous && previous > open.floor + 1)",
    },
  ],
  hasPrograms: true,
  runsMax: 50,
};
