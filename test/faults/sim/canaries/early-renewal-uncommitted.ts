import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Behind a long command, a leader answers renewals that are not committed.",
  edits: [{ file: "src/service/renewal-forecast.ts", from: "<= commitIndex", to: "<= commitIndex + 1000" }],
  hasLeases: true,
  hasLongCommands: true,
  runsMax: 100,
};
