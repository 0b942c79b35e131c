import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "Members do not remember how much of the log a node has acknowledged, so they accept an old copy of its directory.",
  edits: [
    {
      file: "src/replica/boots/member-boots.ts",
      from: "    if (match > 0) directory.memory.noteIndex(nodeId, Math.min(match, commit));",
      to: "    if (match > commit + 1e9) directory.memory.noteIndex(nodeId, match);",
    },
  ],
  kinds: ["set-back"],
  isStatic: true,
  runsMax: 30,
};
