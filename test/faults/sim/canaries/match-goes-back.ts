import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A late reply lowers the log index that the leader knows a follower to have.",
  edits: [
    {
      file: "src/raft/progress.ts",
      from: `    if (isNew) {
      this.match = index;`,
      to: `    this.match = index;
    if (isNew) {`,
    },
  ],
  runsMax: 50,
};
