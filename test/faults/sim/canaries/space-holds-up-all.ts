import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member whose disk another program has filled makes all others refuse writes.",
  edits: [
    {
      file: "src/replica/space/cluster-space.ts",
      from: "!driver.isRetired && this.#mayBeLeftBehind()",
      to: "false",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
