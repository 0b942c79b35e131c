import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The file name of a new log segment is not made durable.",
  edits: [
    {
      file: "src/raftlog/log-writer.ts",
      from: `    this.#disk.syncFolder(this.#directory);
`,
      to: "",
    },
    {
      file: "src/raftlog/log-writer.ts",
      from: "syncDirectoryBeside(this.#disk, this.#directory, synced);",
      to: "synced();",
    },
  ],
  runsMax: 200,
};
