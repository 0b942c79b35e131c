import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A move goes on after a kill without making the last rename durable.",
  edits: [
    {
      file: "src/offline/flat-move.ts",
      from: "for (const directory of [dataDir, snap]) if (disk.exists(directory)) disk.syncFolder(directory);",
      to: "",
    },
  ],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
