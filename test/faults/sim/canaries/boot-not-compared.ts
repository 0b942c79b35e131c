import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "Members do not check whether a data directory remembers its earlier boots, and do not compare its term and log index.",
  edits: [
    {
      file: "src/replica/boots/boot-rules.ts",
      from: "  const { admitted, replicated, term, index } = remembered;",
      to: "  const { admitted, replicated, term, index } = { ...remembered, term: 0, index: 0 };",
    },
    {
      file: "src/replica/boots/boot-list.ts",
      from: "if (boot.number < 1 || boot.number > this.boot.number) return false;",
      to: "if (boot.number > 0) return true;",
    },
  ],
  kinds: ["set-back"],
  isStatic: true,
  runsMax: 20,
};
