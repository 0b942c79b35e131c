import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Lease time goes on while renewals are refused for lack of space.",
  edits: [
    { file: "src/replica/cluster-time.ts", from: "this.#replica.space.cannotAppend", to: "false" },
    { file: "src/replica/cluster-time.ts", from: "if (space.cannotAppend)", to: "if (false)" },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
