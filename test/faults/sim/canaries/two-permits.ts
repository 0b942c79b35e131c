import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A second corrupt member may set its directory aside before the first one is replaced.",
  edits: [
    {
      file: "src/service/members/successions.ts",
      from: `    const text = this.#whyNoApproval(place);
`,
      to: `    const text = undefined;
    if (members.inForce.list.some((other) => other.mayLeave && other !== place)) return grant(true, false);
`,
    },
    {
      file: "src/server/start/node-lifecycle.ts",
      from: `          if (wasVoter && mayBeWithdrawn(oldId, before, now)) return askLater();
`,
      to: ``,
    },
  ],
  losses: ["two-rots"],
  runsMax: 30,
};
