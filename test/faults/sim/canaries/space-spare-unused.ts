import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A log that finds no space does not go on in its spare segment.",
  edits: [
    { file: "src/raftlog/log-writer.ts", from: "else if (this.#fitsSpare(failure))", to: "else if (false)" },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
