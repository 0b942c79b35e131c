import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member whose disk was full refuses writes until it is restarted.",
  edits: [
    {
      file: "src/replica/space/disk-space.ts",
      from: "this.isFull = isStuck ||",
      to: "this.isFull ||= isStuck ||",
    },
  ],
  hasSpace: true,
  isStatic: true,
  runsMax: 100,
};
