import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A node skips ticks while an entry waits to be written, committed or applied.",
  edits: [
    {
      file: "src/replica/ticker.ts",
      from: "const isBusy = !isSilence && this.#options.isBusy();",
      to: "const isBusy = false;",
    },
  ],
  isStatic: true,
  runsMax: 20,
};
