import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Lease time is the wall clock of the leader.",
  edits: [
    {
      file: "src/replica/cluster-time.ts",
      from: "    this.#stampedMs = Math.floor(this.#leaseMs);\n",
      to: "    this.#stampedMs = this.#ownWallMs;\n",
    },
  ],
  runsMax: 100,
};
