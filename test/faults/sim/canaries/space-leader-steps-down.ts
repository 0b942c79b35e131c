import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader whose log waits for space steps down, although no other member could lead.",
  edits: [
    {
      file: "src/raft/stalls.ts",
      from: "this.isDiskFull ? Number.POSITIVE_INFINITY : diskStallTicks",
      to: "diskStallTicks",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
