import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client takes a missing lease time for 1 ms, and dates its session by it.",
  edits: [
    {
      file: "src/rpc/client-end.ts",
      from: " || this.#reply.timeMs === 0) return 0;",
      to: ") return 1;",
    },
    {
      file: "src/client/writes/write-queue.ts",
      from: " && session?.bornMs !== 0;",
      to: ";",
    },
  ],
  firstSeed: 10,
  runsMax: 200,
};
