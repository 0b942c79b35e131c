import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Behind a long command, a leader confirms the renewal of a lease whose time is over.",
  edits: [{ file: "src/service/renewal-forecast.ts", from: "deadlineMs <= stampMs", to: "deadlineMs < 0" }],
  hasLeases: true,
  hasLongCommands: true,
  runsMax: 100,
};
