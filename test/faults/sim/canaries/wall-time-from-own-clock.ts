import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader sets wall time to its own clock instead of the median of the voters' clocks.",
  edits: [
    {
      file: "src/replica/cluster-time.ts",
      from: "    const leaseMs = Math.floor(this.#leaseMs);\n    return medianOffset(",
      to: "    const leaseMs = Math.floor(this.#leaseMs);\n    if (leaseMs >= 0) return this.#ownWallMs - leaseMs;\n    return medianOffset(",
    },
  ],
  kinds: ["clock-jump", "kill"],
  runsMax: 100,
};
