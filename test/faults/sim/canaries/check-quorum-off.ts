import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader remains the leader when no quorum answers its heartbeats.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: "      if (!leadership.checkQuorum())\n",
      to: "      if (!leadership.checkQuorum() && this.#term < 0)\n",
    },
  ],
  runsMax: 50,
};
