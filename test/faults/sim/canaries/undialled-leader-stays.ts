import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader stays although no follower can dial it.",
  edits: [
    {
      file: "src/replica/forwarding-check.ts",
      from: "    if (raft.isLeader && this.#unconnectedMs >= this.#transferAtMs) this.#transfer();",
      to: "",
    },
  ],
  story: "nobodyCanDialLeader",
  runsMax: 5,
};
