import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A server that holds a proposal accepts another one.",
  edits: [
    {
      file: "src/server/start/formation.ts",
      from: '    if (this.#identity.state !== "alone") {',
      to: "    if (this.#identity.clusterId === clusterId) {",
    },
  ],
  story: "twoProposals",
  runsMax: 10,
};
