import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A rejoining server replaces a member that answers.",
  edits: [
    {
      file: "src/service/members/joins.ts",
      from: "    if (taken === undefined) return undefined;",
      to: "    if (taken !== null) return undefined;",
    },
    {
      file: "src/service/members/successions.ts",
      from: `    if (living !== undefined)`,
      to: `    if (living === null)`,
    },
    {
      file: "src/service/members/successions.ts",
      from: `      if (place === undefined || this.#isHeard(place.nodeId)) this`,
      to: `      if (place === undefined) this`,
    },
  ],
  losses: ["twin"],
  runsMax: 10,
};
