import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "At its start a node treats all log entries on disk as durable, although the last process may have died before a sync.",
  edits: [
    {
      file: "src/raftlog/log-writer.ts",
      from: `      file.write(0, bytes);
      file.sync();`,
      to: "      file.write(0, bytes);",
    },
  ],
  runsMax: 200,
};
