import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader appends an attempt of a write that it has promised to refuse.",
  edits: [{ file: "src/service/closed-attempts.ts", from: "this.#origins.size === 0", to: "true" }],
  story: "attemptOnOldConnection",
  runsMax: 10,
};
