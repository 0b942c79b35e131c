import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader finalizes an upgrade as soon as the last member supports the next level.",
  edits: [
    {
      file: "src/replica/feature-level-raiser.ts",
      from: "this.#hasWaited) this.#proposeIfAllHaveWaited(level);",
      to: "level > 0) this.#propose(level);",
    },
  ],
  kinds: ["upgrade"],
  runsMax: 50,
};
