import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A start on a full disk does not release the reserve files.",
  edits: [
    {
      file: "src/offline/locked-directory.ts",
      from: " || releaseReserves(env.disk, config.dataDir)",
      to: "",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
