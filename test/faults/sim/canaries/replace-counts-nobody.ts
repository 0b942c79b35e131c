import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A voter is replaced by a node that is already a voter, so the cluster has one voter fewer.",
  edits: [
    {
      file: "src/replica/members/change-plan.ts",
      from: `  if (oldStanding === "voter" && newStanding === "voter")`,
      to: `  if (oldStanding === "voter" && newStanding === "unknown")`,
    },
  ],
  kinds: ["mistake", "join"],
  runsMax: 50,
};
