import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A cluster counts as formed when one of the other servers has stored the members, not all of them.",
  edits: [
    {
      file: "src/server/start/formation.ts",
      from: "    if (members.incoming.slice(1).every(holds)) return this.#finish();",
      to: "    if (members.incoming.slice(1).some(holds)) return this.#finish();",
    },
  ],
  runsMax: 200,
};
