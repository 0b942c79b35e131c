import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A new leader starts lease time at its beginning, although the log has later times.",
  edits: [
    {
      file: "src/replica/cluster-time.ts",
      from: "this.#leaseMs = Math.max(1, machine.clockMs, this.#toldMs);",
      to: "this.#leaseMs = 1;",
    },
  ],
  runsMax: 100,
};
