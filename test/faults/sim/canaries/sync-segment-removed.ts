import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A segment that begins while the node runs is not synced before it gets its final name.",
  edits: [
    {
      file: "src/raftlog/log-writer.ts",
      from: `    file.writeDurably(0, bytes, (error) => {
      file.close();
      if (this.#isClosed) return;
      if (error === undefined) this.#publish(header, newFile, bytes.length, done, unfinished);
      else unfinished(error);
    });`,
      to: `    file.write(0, bytes);
    queueMicrotask(() => {
      file.close();
      if (!this.#isClosed) this.#publish(header, newFile, bytes.length, done, unfinished);
    });`,
    },
  ],
  runsMax: 200,
};
