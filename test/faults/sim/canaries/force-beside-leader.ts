import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A server forces a new cluster although the other members have a leader.",
  edits: [{ file: "src/server/start/force.ts", from: 'leader !== ""', to: 'leader === "nobody"' }],
  hasForce: true,
  isStatic: true,
  runsMax: 100,
};
