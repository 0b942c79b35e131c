import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The newest idempotency keys are not saved, so a member that starts again applies a repeat.",
  edits: [{ file: "src/kv/state-machine.ts", from: "this.#idempotency.save();", to: "" }],
  story: "repeatsAfterRestarts",
  runsMax: 10,
};
