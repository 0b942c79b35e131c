import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader whose disk fills refuses writes, although a quorum has space.",
  edits: [
    {
      file: "src/replica/space/cluster-space.ts",
      from: "if (this.#mayBeLeftBehind()) {",
      to: "if (false) {",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
