import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A new leader counts the time of its election as lease time, so leases end early.",
  edits: [
    {
      file: "src/replica/cluster-time.ts",
      from: "this.#leaseMs = Math.max(1, machine.clockMs, this.#toldMs);",
      to: "this.#leaseMs = Math.max(1, machine.clockMs, this.#toldMs && this.#toldMs + nowMs - this.#toldAtMs);",
    },
  ],
  hasLeases: true,
  runsMax: 40,
};
