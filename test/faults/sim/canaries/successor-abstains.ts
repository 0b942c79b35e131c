import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader that shuts down hands over to a member that abstains.",
  edits: [
    {
      file: "src/replica/make-raft.ts",
      from: "late().leadership.fitnessOf(id)",
      to: '"fit"',
    },
  ],
  story: "shutdownBesideFullDisk",
  runsMax: 5,
};
