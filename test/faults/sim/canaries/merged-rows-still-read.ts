import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A read finds old rows in a file, although a running merge has already moved these rows.",
  edits: [
    {
      file: "src/leveldb/run/run.ts",
      from: "return from !== undefined && compareBytes(key, from) < 0 ? undefined : table;",
      to: "return table;",
    },
  ],
  runsMax: 300,
};
