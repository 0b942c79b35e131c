import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A step of a merge removes a file although some of its rows are not merged yet.",
  edits: [
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "compareBytes(file.largest, nextKey) >= 0)",
      to: "compareBytes(file.smallest, nextKey) >= 0)",
    },
  ],
  runsMax: 50,
};
