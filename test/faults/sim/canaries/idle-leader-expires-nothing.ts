import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader ends leases and keys only when a client sends a command.",
  edits: [
    {
      file: "src/replica/replica.ts",
      from: "this.expiry.iterationBegins()",
      to: "{}",
    },
  ],
  hasLeases: true,
  runsMax: 40,
};
