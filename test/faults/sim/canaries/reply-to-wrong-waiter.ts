import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client whose entry was overwritten by another leader gets the result of the new entry.",
  edits: [
    {
      file: "src/service/write-processor.ts",
      from: "if (waiter.term !== id.term)",
      to: "if (false)",
    },
    {
      file: "src/service/write-processor.ts",
      from: "    for (const chain of this.#waiters.takeAll())",
      to: "    for (const chain of [] as Waiter<Caller>[])",
    },
  ],
  kinds: ["isolate", "partition"],
  runsMax: 300,
};
