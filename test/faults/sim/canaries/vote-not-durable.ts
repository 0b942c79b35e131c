import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A node votes without writing the vote to its disk.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: `      if (this.#vote === undefined) this.#hardStateChanged = true;
`,
      to: "",
    },
  ],
  runsMax: 50,
};
