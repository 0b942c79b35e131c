import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A batch of the Raft log that has found no space counts as written.",
  edits: [
    {
      file: "src/raftlog/log-writer.ts",
      from: "      if (failure === undefined)\n        return done(undefined, { segment, begins: false",
      to: "      if (failure === undefined || isNoSpace(failure))\n        return done(undefined, { segment, begins: false",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
