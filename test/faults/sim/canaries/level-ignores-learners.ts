import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader raises the level although a learner is too old for it.",
  edits: [
    {
      file: "src/replica/feature-level-raiser.ts",
      from: "    const { list } = members.inForce;",
      to: '    const list = members.inForce.list.filter(({ role }) => role !== "learner");',
    },
    // The wait for the finalization asks all members too, and would hide the fault.
    {
      file: "src/replica/feature-level-raiser.ts",
      from: "const levels = members.inForce.list.map(",
      to: 'const levels = members.inForce.list.filter(({ role }) => role !== "learner").map(',
    },
    {
      file: "src/replica/feature-level-raiser.ts",
      from: "const answers = members.others.map(",
      to: 'const answers = members.others.filter(({ role }) => role !== "learner").map(',
    },
  ],
  story: "oldLearnerStays",
  runsMax: 10,
};
