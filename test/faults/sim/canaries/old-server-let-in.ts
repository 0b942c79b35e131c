import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A server that is too old for the level of the cluster is let in as a learner.",
  edits: [
    {
      file: "src/service/members/joins.ts",
      from: "    if (supported < level) {",
      to: "    if (supported < level - 9) {",
    },
  ],
  story: "oldServerJoins",
  runsMax: 10,
};
