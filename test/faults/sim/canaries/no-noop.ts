import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A new leader does not append an entry of its own term.",
  edits: [
    {
      file: "src/raft/raft.ts",
      from: `    this.#append("noop", emptyBytes);
`,
      to: "",
    },
  ],
  runsMax: 20,
};
