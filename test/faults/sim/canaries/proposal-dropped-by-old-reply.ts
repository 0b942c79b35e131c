import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A reply that is older than a proposal counts as its withdrawal.",
  edits: [
    {
      file: "src/server/start/formation.ts",
      from: "if (areFresh && this.#isWithdrawn(all))",
      to: "if (this.#isWithdrawn(all))",
    },
  ],
  hasLateFounders: true,
  runsMax: 100,
};
