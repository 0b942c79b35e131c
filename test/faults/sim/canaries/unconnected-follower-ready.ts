import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A follower that cannot dial its leader is ready.",
  edits: [
    {
      file: "src/replica/forwarding-check.ts",
      from: "    if (!raft.isLeader) return this.#reaches(raft.leader!);",
      to: "    if (!raft.isLeader) return true;",
    },
  ],
  story: "followerCannotDial",
  runsMax: 5,
};
