import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader stays although its entries reach no quorum.",
  edits: [
    {
      file: "src/replica/replication-check.ts",
      from: "    if (hasSuccessor && isBlocked(this.#patienceMs)) this.#stepDown();",
      to: "",
    },
  ],
  story: "holeAtLeader",
  runsMax: 5,
};
