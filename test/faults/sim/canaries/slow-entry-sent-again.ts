import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A connection is replaced at each pause of a slow link, so a large entry never arrives.",
  edits: [
    {
      file: "src/rpc/client-end.ts",
      from: "    this.#hasLostTransfer = old.isTransferring;",
      to: "",
    },
  ],
  story: "throttledLeader",
  runsMax: 5,
};
