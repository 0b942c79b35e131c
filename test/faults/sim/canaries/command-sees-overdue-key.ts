import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A command sees a key or a lease after its time, as long as no `expire` has ended it.",
  edits: [
    { file: "src/kv/expiry/overdue.ts", from: "isAnyDue && state.featureLevel >= overdueLevel", to: "false" },
    { file: "src/service/write-processor.ts", from: "expiry.proposeIfDue();", to: "" },
  ],
  hasLeases: true,
  runsMax: 40,
};
