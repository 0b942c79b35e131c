import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader transfers its leadership to a node that does not have the whole log yet.",
  edits: [
    {
      file: "src/raft/leader.ts",
      from: `    if (this.#progress.get(this.#transfer.to)?.match !== this.#options.log.lastIndex) return;
`,
      to: "",
    },
  ],
  kinds: ["transfer", "kill", "isolate"],
  runsMax: 50,
};
