import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Setting aside goes on after a kill without making its mark durable.",
  edits: [
    { file: "src/offline/set-aside.ts", from: "if (mark !== undefined) disk.syncFolder(dataDir);", to: "" },
  ],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
