import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A move ends before the removal of its mark is durable.",
  edits: [{ file: "src/offline/flat-move.ts", from: "disk.syncFolder(dataDir);", to: "" }],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
