import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A leader dates a voter's clock at the arrival of its reply, so a slow network shortens the lives of keys.",
  edits: [{ file: "src/replica/voter-clocks.ts", from: "wallMs + 1 - askedMs", to: "wallMs + 1 - nowMs" }],
  kinds: ["slow-network", "pause"],
  runsMax: 40,
};
