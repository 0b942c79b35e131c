import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A flag --force-new-cluster that was forgotten in a unit counts at each start.",
  edits: [{ file: "src/offline/locked-directory.ts", from: "config.forceNewCluster === true", to: "false" }],
  hasForce: true,
  isStatic: true,
  runsMax: 100,
};
