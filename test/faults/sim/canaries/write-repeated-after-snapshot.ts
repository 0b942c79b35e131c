import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member repeats a write without a session, although a snapshot may contain it.",
  edits: [
    {
      file: "src/service/tagged-writes.ts",
      from: "!isHidden(attempt, applier.snapshotIndex)",
      to: "true",
    },
  ],
  story: "outcomeHiddenBySnapshot",
  runsMax: 10,
};
