import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A force leaves out the entries that the survivor did not know to be committed.",
  edits: [{ file: "src/server/start/force.ts", from: "withUncommitted: true", to: "withUncommitted: false" }],
  hasForce: true,
  isStatic: true,
  runsMax: 100,
};
