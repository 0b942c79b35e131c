import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "What is removed beside the directory member may come back after a power cut.",
  edits: [{ file: "src/offline/node-files.ts", from: "disk.syncFolder(directory);", to: "" }],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
