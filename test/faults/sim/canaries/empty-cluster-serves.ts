import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "An empty cluster of one serves clients although another cluster dials it as its member.",
  edits: [
    {
      file: "src/replica/peers/foreign-dials.ts",
      from: "    return members.inForce.list.length === 1 && !hasData",
      to: "    return members.inForce.list.length === 0 && !hasData",
    },
  ],
  story: "grownClusterLosesDisk",
  runsMax: 10,
};
