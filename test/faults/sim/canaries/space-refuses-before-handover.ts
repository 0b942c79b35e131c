import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader whose disk fills refuses writes, although a quorum has space.",
  edits: [
    {
      file: "src/replica/space/cluster-space.ts",
      from: "if (this.#mayBeLeftBehind()) return void",
      to: "if (false) return void",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
