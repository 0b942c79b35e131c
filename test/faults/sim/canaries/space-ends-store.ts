import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The store fails when a flush or a merge finds no space.",
  edits: [
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "if (!this.#ration.mayRetry(error)) throw error;",
      to: "throw error;",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
