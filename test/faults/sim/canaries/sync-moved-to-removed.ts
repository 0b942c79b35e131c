import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The new names of a node's moved files are not made durable.",
  edits: [{ file: "src/offline/node-files.ts", from: "disk.syncFolder(to + part);", to: "" }],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
