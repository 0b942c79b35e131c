import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The comparisons of a nested transaction see what the outer transaction has written.",
  edits: [
    {
      file: "src/kv/transaction/transaction-steps.ts",
      from: "    const before = this.#before;\n",
      to: "    const before = this.buffer;\n",
    },
  ],
  hasPrograms: true,
  runsMax: 20,
};
