import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A flush or merge drops tombstones although older runs exist, so deleted keys come back.",
  edits: [
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "this.#rules(this.#known.runs.length + this.#spills.length === 0, flush",
      to: "this.#rules(true, flush",
    },
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "      isBottom: range.to === runs.length,",
      to: "      isBottom: true,",
    },
  ],
  runsMax: 100,
};
