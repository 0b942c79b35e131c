import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A follower answers a read before it has applied the entry that the leader named for this read.",
  edits: [
    {
      file: "src/service/read-processor.ts",
      from: "this.#behind.splice(at, 0, { index, reads",
      to: "this.#behind.splice(at, 0, { index: 0, reads",
    },
  ],
  kinds: ["client-narrow", "isolate", "transfer"],
  hasEtcdClients: true,
  runsMax: 100,
};
