import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The election timeout does not grow with the time of a durable write.",
  edits: [
    {
      file: "src/raft/election-timer.ts",
      from: "Math.max(0, electionWrites * this.#writeTicks() - this.#min)",
      to: "0",
    },
  ],
  hasSlowDisks: true,
  runsMax: 10,
};
