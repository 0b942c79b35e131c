import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A follower does not get a snapshot when it needs the last entry that was removed from the log.",
  edits: [
    {
      file: "src/raft/leader.ts",
      from: "    if (progress.next < log.firstIndex) progress.becomeSnapshot(log.firstIndex);",
      to: "    if (progress.next < log.firstIndex - 1) progress.becomeSnapshot(log.firstIndex);",
    },
  ],
  runsMax: 50,
};
