import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Only acknowledgements count as progress, so a slow link unseats the leader.",
  edits: [
    {
      file: "src/replica/leadership/replication-check.ts",
      from: "isDelivering || ",
      to: "",
    },
  ],
  story: "throttledLeader",
  runsMax: 5,
};
