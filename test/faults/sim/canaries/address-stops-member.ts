import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member that starts at the address of another member is refused, and stops.",
  edits: [
    {
      file: "src/service/members/joins.ts",
      from: `    const member = progress.find((each) => each.nodeId === nodeId);
`,
      to: `    if (progress.some((member) => member.nodeId !== nodeId && member.address === profile.address))
      return { status: "ErrMembers", text: "it is the address of a member" };
    const member = progress.find((each) => each.nodeId === nodeId);
`,
    },
  ],
  kinds: ["swap", "reuse", "move"],
  runsMax: 50,
};
