import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "The leader answers a repeated transaction from the present state, and not with the original result.",
  edits: [
    {
      file: "src/service/write-processor.ts",
      from: 'if (verdict.kind === "duplicate")',
      to: `if (verdict.kind === "duplicate")
      caller.done({ ...verdict.result, revision: this.#replica.machine.revision });
    else if (false)`,
    },
  ],
  hasPrograms: true,
  runsMax: 100,
};
