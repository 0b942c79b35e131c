import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The log is removed up to its commit index, although the durable store lacks some of these entries.",
  edits: [
    {
      file: "src/replica/log-compaction.ts",
      from: "    const upTo = Math.min(store.applied.index, heldIndex());",
      to: "    const upTo = Math.min(Math.max(store.applied.index, persister.readRaftState().hardState.commit), heldIndex());",
    },
  ],
  runsMax: 100,
};
