import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A batch of the Raft log is written without a sync.",
  edits: [
    {
      file: "src/raftlog/segment-appender.ts",
      from: "    this.#file.writeDurably(offset, bytes, done);",
      to: `    this.#file.write(offset, bytes);
    queueMicrotask(() => done());`,
    },
  ],
  runsMax: 100,
};
