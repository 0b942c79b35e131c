import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A watch resumes at the last revision that it has delivered.",
  edits: [
    {
      file: "src/client/watch/open-watch.ts",
      from: "Math.max(this.from, this.#upTo + 1)",
      to: "Math.max(this.from, this.#upTo)",
    },
  ],
  hasWatchers: true,
  runsMax: 100,
};
