import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A swap goes on without making the last change of its marks durable.",
  edits: [{ file: "src/offline/forced-swap.ts", from: "disk.syncFolder(dataDir);", to: "" }],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
