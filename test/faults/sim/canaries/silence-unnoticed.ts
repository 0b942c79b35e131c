import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client keeps a silent connection, and does not dial a new one.",
  edits: [
    {
      file: "src/rpc/client-end.ts",
      from: "    if (misses >= (isPatient ? patientChecks : silentChecks)) {",
      to: "    if (misses >= 1_000_000) {",
    },
  ],
  runsMax: 200,
};
