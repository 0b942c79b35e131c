import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A rejoining server becomes a voter before it has the state.",
  edits: [
    {
      file: "src/service/members/successions.ts",
      from: `    if (clock.monotonicMs() - silence.sinceMs < silenceMsOf(this.#context)) return false;
`,
      to: ``,
    },
    {
      file: "src/service/members/successions.ts",
      from: `    return hasCaughtUp && hasMajority && peers.isMet(nodeId);`,
      to: `    return hasMajority;`,
    },
  ],
  losses: ["wipe"],
  runsMax: 30,
};
