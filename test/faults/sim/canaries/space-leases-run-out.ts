import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Lease time goes on while renewals are refused for lack of space.",
  edits: [
    {
      file: "src/replica/replica.ts",
      from: "      writeMs: () => this.writeMs,\n      cannotAppend: () => this.space.cannotAppend,",
      to: "      writeMs: () => this.writeMs,\n      cannotAppend: () => false,",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
