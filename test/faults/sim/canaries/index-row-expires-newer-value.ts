import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A due row of the expiry index deletes its key, although the key has got a later expiry.",
  edits: [
    {
      file: "src/kv/expiry/expire-execution.ts",
      from: "if (expires <= this.#upToMs)",
      to: "if (expires <= this.#upToMs || !rowCovers(row, value, expires))",
    },
  ],
  hasLeases: true,
  runsMax: 40,
};
