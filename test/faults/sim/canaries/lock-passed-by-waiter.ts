import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A waiter takes the lock when the key before its own is gone, although an earlier key may remain.",
  edits: [
    {
      file: "src/client/lock/acquisition.ts",
      from: "if (ahead === undefined) return revision;",
      to: "if (ahead === undefined || this.#isWaiting) return revision;",
    },
  ],
  hasLocks: true,
  runsMax: 40,
};
