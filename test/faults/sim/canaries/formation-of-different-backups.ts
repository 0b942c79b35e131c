import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Servers form a cluster although their directories come from different backups.",
  edits: [
    {
      file: "src/server/start/formation-answers.ts",
      from: "  if (request.backup !== backup)",
      to: "  if (request.backup.length > 64)",
    },
  ],
  runsMax: 100,
};
