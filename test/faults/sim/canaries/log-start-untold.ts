import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "After a state was fetched, MANIFEST does not say where the log begins.",
  edits: [
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "historyFloor, logStart: applied, runs",
      to: "historyFloor, runs",
    },
  ],
  story: "powerCutAfterSnapshot",
  runsMax: 10,
};
