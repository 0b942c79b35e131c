import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader raises the level although a learner is too old for it.",
  edits: [
    {
      file: "src/replica/feature-level-raiser.ts",
      from: "    const { list } = members.inForce;",
      to: '    const list = members.inForce.list.filter(({ role }) => role !== "learner");',
    },
  ],
  kinds: ["upgrade", "join"],
  runsMax: 50,
};
