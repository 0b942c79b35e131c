import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A connection is replaced at each pause of a slow link, so a large entry never arrives.",
  edits: [
    {
      file: "src/rpc/link-health.ts",
      from: "history.hasLostTransfer = this.#isTransferring;",
      to: "history.hasLostTransfer = false;",
    },
  ],
  story: "throttledLeader",
  runsMax: 5,
};
