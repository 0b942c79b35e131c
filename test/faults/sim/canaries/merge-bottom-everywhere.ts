import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A merge treats the oldest run that it reads as the oldest run of the store, and drops tombstones too early.",
  edits: [
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "      isBottom: range.to === runs.length,",
      to: "      isBottom: true,",
    },
  ],
  runsMax: 200,
};
