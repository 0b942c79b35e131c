import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A read at a follower shares a read index that was asked for before it came.",
  edits: [
    {
      file: "src/service/read-processor.ts",
      from: "    if (asked.length === 0) return;",
      to: "    if (asked.length === 0) return;\nif (this.earlier) return void this.earlier.push(...asked);\nthis.earlier = asked;",
    },
    {
      file: "src/service/read-processor.ts",
      from: "      this.#askedUntilMs = 0;",
      to: "this.earlier = undefined;",
    },
    { file: "src/service/read-processor.ts", from: "clock.monotonicMs() + askedMsMax", to: "0" },
  ],
  story: "readsAtLaggingFollower",
  runsMax: 10,
};
