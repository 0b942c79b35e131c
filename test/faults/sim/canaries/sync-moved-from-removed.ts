import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The directory that a node's files have left is not synced.",
  edits: [
    {
      file: "src/offline/node-files.ts",
      from: "if (disk.exists(from + part)) disk.syncFolder(from + part);",
      to: "",
    },
  ],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
