import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A forced cluster keeps the id of the old one, so it hears the old members.",
  edits: [
    {
      file: "src/server/start/forced-node.ts",
      from: "const { clusterId } = origin.founders!;",
      to: "const { clusterId } = node;",
    },
  ],
  hasForce: true,
  isStatic: true,
  runsMax: 100,
};
