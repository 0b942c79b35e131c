import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A follower that cannot dial its leader is ready.",
  edits: [
    {
      file: "src/replica/leadership/forwarding-check.ts",
      from: " && !this.reaches(leader);",
      to: " && raft.isLeader;",
    },
  ],
  story: "followerCannotDial",
  runsMax: 5,
};
