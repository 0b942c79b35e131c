import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client keeps a silent connection, and does not dial a new one.",
  edits: [
    {
      file: "src/rpc/link-health.ts",
      from: "(isPatient ? patientChecks : silentChecks)",
      to: "1_000_000",
    },
  ],
  runsMax: 200,
};
