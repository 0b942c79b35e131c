import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A start without the flag does not finish the swap that a crash has interrupted.",
  edits: [
    {
      file: "src/offline/locked-directory.ts",
      from: "finishInterrupted(env.disk, config.dataDir);",
      to: "undefined;",
    },
  ],
  hasForce: true,
  isStatic: true,
  runsMax: 100,
};
