import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A member repeats a write without a session before the leader has answered that its attempt is closed.",
  edits: [
    {
      file: "src/service/attempt-closer.ts",
      from: "this.#isAsking = true;",
      to: "this.#isAsking = true; this.#closing = { number, term, index: 0 };",
    },
  ],
  story: "shortOutages",
  runsMax: 10,
};
