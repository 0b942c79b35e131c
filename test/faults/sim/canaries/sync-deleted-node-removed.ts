import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The deleted files of an earlier node may come back after a power cut.",
  edits: [
    {
      file: "src/offline/node-files.ts",
      from: "if (disk.exists(directory + part)) disk.syncFolder(directory + part);",
      to: "",
    },
  ],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
