import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader tells a follower the index for its reads without asking a quorum whether it still leads.",
  edits: [
    {
      file: "src/service/read-processor.ts",
      from: "    read.memory =",
      to: `    if (read.type === "index" && driver.isReady) return read.index(driver.applied.index);
    read.memory =`,
    },
  ],
  story: "staleLeader",
  runsMax: 10,
};
