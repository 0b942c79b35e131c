import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader steps down although the other voters form no quorum.",
  edits: [
    {
      file: "src/replica/leadership/policy.ts",
      from: "    isFreeOf: () => true,\n    needsQuorum: true,",
      to: "    isFreeOf: () => true,",
    },
  ],
  story: "holeWithoutSuccessor",
  runsMax: 5,
};
