import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader hands over to its only running follower, whose own link is at fault.",
  edits: [
    {
      file: "src/replica/forwarding-check.ts",
      from: "    if (!isQuorum(raft.configuration, (id) => raft.progress.get(id)?.isHeard === true)) return;",
      to: "",
    },
  ],
  story: "holeAtOnlyFollower",
  runsMax: 5,
};
