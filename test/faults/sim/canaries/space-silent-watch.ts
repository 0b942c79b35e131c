import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member that the cluster has left behind keeps its watches open.",
  edits: [
    {
      file: "src/service/watch/watches.ts",
      from: "if (this.isStranded) this.#each(",
      to: "if (false) this.#each(",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
