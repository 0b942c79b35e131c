import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A follower commits entries that it has not compared with the leader's log yet.",
  edits: [
    {
      file: "src/raft/follower.ts",
      from: "this.#log.commitTo(Math.min(message.commit, verified));",
      to: "this.#log.commitTo(Math.min(message.commit, this.#log.lastIndex));",
    },
  ],
  runsMax: 100,
};
