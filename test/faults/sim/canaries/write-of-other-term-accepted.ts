import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader accepts a write whose tag names another term.",
  edits: [
    { file: "src/service/closed-attempts.ts", from: "termOfTag(tagged) !== this.#raft.term", to: "false" },
  ],
  story: "writeOfEarlierTerm",
  runsMax: 10,
};
