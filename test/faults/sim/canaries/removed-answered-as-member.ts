import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A removed node gets answers like a member, and does not learn of its removal.",
  edits: [
    {
      file: "src/server/hello-refusal.ts",
      from: `  if (replica.members.isRemoved(hello.nodeId) || isForgotten)
`,
      to: `  if (hello.nodeId === "")
`,
    },
    {
      file: "src/replica/replica.ts",
      from: "    return nodeId !== this.identity.nodeId && !this.members.isRemoved(nodeId);",
      to: "    return nodeId !== this.identity.nodeId;",
    },
  ],
  kinds: ["remove", "replace", "join", "isolate", "kill"],
  runsMax: 200,
};
