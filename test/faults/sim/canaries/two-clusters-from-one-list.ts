import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "One server less than a majority forms a cluster, so the others can form a second one.",
  edits: [
    {
      file: "src/server/start/formation-majority.ts",
      from: "2 * (present.length + 1) > count",
      to: "2 * (present.length + 2) > count",
    },
  ],
  hasLateFounders: true,
  runsMax: 100,
};
