import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A late reply to a heartbeat confirms reads that arrived after that heartbeat was sent.",
  edits: [
    {
      file: "src/raft/leader.ts",
      from: "progress.confirmedContext = Math.max(progress.confirmedContext, reply.context);",
      to: "progress.confirmedContext = this.#reads.context;",
    },
  ],
  story: "staleLeader",
  runsMax: 10,
};
