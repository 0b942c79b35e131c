import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member repeats a write of an earlier term once a later leader has closed its attempts.",
  edits: [{ file: "src/service/attempt-outcome.ts", from: " || closing.term !== attempt.term", to: "" }],
  kinds: ["uncommitted-terms"],
  runsMax: 200,
};
