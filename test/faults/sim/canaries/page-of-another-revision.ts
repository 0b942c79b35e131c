import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "The second page of a scan is read from the present state, and not from the revision of the first page.",
  edits: [
    {
      file: "src/kv/page-writer.ts",
      from: "rangeReadBytes({ ...read, revision: at, limit",
      to: "rangeReadBytes({ ...read, revision: 0, limit",
    },
  ],
  hasPrograms: true,
  runsMax: 50,
};
