import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A server lets go of a proposal when its proposer is silent, although that one may have formed the cluster.",
  edits: [
    {
      file: "src/server/start/formation.ts",
      from: "proposer !== undefined && proposer.clusterId !== clusterId;",
      to: "members.list.length > 0 && !this.#isProposer && proposer?.clusterId !== clusterId;",
    },
  ],
  hasLateFounders: true,
  runsMax: 200,
};
