import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "Members do not learn how much of the committed log the leader's own disk has, so they accept an old copy of its directory.",
  edits: [
    {
      file: "src/raft/leader.ts",
      from: "    const held = Math.min(log.durable, log.commit);",
      to: "    const held = 0;",
    },
  ],
  kinds: ["set-back"],
  isStatic: true,
  runsMax: 20,
};
