import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "After a change of the leader, a follower answers reads with the read index that the old leader gave.",
  edits: [
    {
      file: "src/protocols/native/forwarder.ts",
      from: "this.#send(leader, new IndexCall(this, onResult, skipsSource));",
      to: `if (this.old !== undefined && this.old.leader !== leader) return onResult(this.old.index, "");
    this.#send(leader, new IndexCall(this, (index, text) => {
      if (index !== undefined) this.old = { leader, index };
      onResult(index, text);
    }, skipsSource));`,
    },
  ],
  story: "readsAtLaggingFollower",
  runsMax: 10,
};
