import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A write with whileHeld is applied although its lock is lost.",
  edits: [
    { file: "src/client/lock/while-held.ts", from: "transactionOf([isHeld], ", to: "transactionOf([], " },
  ],
  hasLocks: true,
  runsMax: 40,
};
