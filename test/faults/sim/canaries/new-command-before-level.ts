import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader that supports a new command proposes it before the cluster has the level for it.",
  edits: [
    {
      file: "src/service/write-processor.ts",
      from: "if (wanted > machine.featureLevel) return",
      to: "if (wanted > 99) return",
    },
  ],
  kinds: ["upgrade", "kill"],
  runsMax: 20,
};
