import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Empty servers with `rejoin` form a new cluster although no person has asked.",
  edits: [
    {
      file: "src/server/start/formation.ts",
      from: `    return !this.#searches || this.#options.env.clock.monotonicMs() < this.#allowedUntilMs;`,
      to: `    return true;`,
    },
  ],
  losses: ["wipe-all"],
  runsMax: 10,
};
