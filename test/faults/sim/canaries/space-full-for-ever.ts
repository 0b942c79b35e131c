import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member whose disk was full refuses writes until it is restarted.",
  edits: [
    {
      file: "src/replica/space/space-rules.ts",
      from: "const isShort = isWaiting ||",
      to: "const isShort = wasFull || isWaiting ||",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
