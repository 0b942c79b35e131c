import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A write without a session fails if its member loses the connection to a leader that stays.",
  edits: [{ file: "src/service/tagged-writes.ts", from: "this.#closer.lostReply(this);", to: ";" }],
  story: "shortOutages",
  runsMax: 10,
};
