import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A batch of the Raft log counts as durable before its sync has finished.",
  edits: [
    {
      file: "src/raftlog/segment-appender.ts",
      from: "    this.#file.writeDurably(offset, bytes, done);",
      to: `    this.#file.writeDurably(offset, bytes, (error) => {
      if (error !== undefined) done(error);
    });
    queueMicrotask(() => done());`,
    },
  ],
  story: "tornBatches",
  runsMax: 10,
};
