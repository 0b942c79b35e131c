import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A peer counts as dead after a mere reset of its connection.",
  edits: [
    {
      file: "src/replica/peers/exit-detector.ts",
      from: 'return kind === "no-listener" || (reply !== undefined && this.#isAnother(reply));',
      to: 'return kind === "no-listener" || reply !== undefined;',
    },
  ],
  kinds: ["flap", "reset"],
  runsMax: 20,
};
