import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The file names of a run are not durable when MANIFEST names them.",
  edits: [
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "    if (build.outputs.length > 0) this.#env.disk.syncFolder(this.#directory);\n",
      to: "",
    },
  ],
  kinds: ["power-cut-at"],
  runsMax: 600,
};
