import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A range without an end is checked as if it were only its first key.",
  edits: [
    {
      file: "src/kv/users/key-set.ts",
      from: "reaches(range, wanted.end)",
      to: "(wanted.end === undefined ? this.has(wanted.start) : reaches(range, wanted.end))",
    },
  ],
  isStatic: true,
  hasUsers: true,
  runsMax: 60,
};
