import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member admits a copy of a directory, although the other members still count the original.",
  edits: [
    {
      file: "src/replica/boots/member-boots.ts",
      from: "const releaseLevel = 4;",
      to: "const releaseLevel = 99;",
    },
  ],
  kinds: ["copy-beside"],
  isStatic: true,
  runsMax: 30,
};
