import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "Servers tell clients their own wall clocks instead of lease time, and a refused session gets such a date again.",
  edits: [
    {
      file: "src/server/connection-router.ts",
      from: "replica?.time.leaseMs ?? 0",
      to: "this.#options.env.clock.wallMs()",
    },
    {
      file: "src/client/writes/write-queue.ts",
      from: "    const leaderTime = this.#leaderTime;\n",
      to: "    const leaderTime = this.#leaderTime === undefined ? undefined : undefined;\n",
    },
  ],
  runsMax: 100,
};
