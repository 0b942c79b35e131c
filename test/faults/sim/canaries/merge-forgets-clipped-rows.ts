import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A step of a merge reads rows again that earlier steps have already merged.",
  edits: [
    {
      file: "src/leveldb/run/run-source.ts",
      from: "    while (this.pointer.compareKey(from) < 0) if (!this.advance()) return false;\n",
      to: "",
    },
  ],
  hasPrograms: true,
  runsMax: 50,
};
