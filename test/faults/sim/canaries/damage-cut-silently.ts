import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A corrupt batch in the middle of the log is cut off with all later batches, as if the last write were torn.",
  edits: [
    {
      file: "src/raftlog/recovery.ts",
      from: "  for (let at = 0; at < segments.length; at++) scan.segment(segments[at]!, segments[at + 1]);",
      to: `  for (const [at, segment] of segments.entries()) {
    if (scan.isCut) break;
    scan.segment(segment, segments[at + 1]);
  }`,
    },
    {
      file: "src/raftlog/recovery.ts",
      from: `  last: LastBatch | undefined;
  readonly #disk: Disk;`,
      to: `  last: LastBatch | undefined;
  isCut = false;
  readonly #disk: Disk;`,
    },
    {
      file: "src/raftlog/recovery.ts",
      from: `    const offset = reader.offset;
    if (next !== undefined)
      throw`,
      to: `    const offset = reader.offset;
    this.isCut = true;
    if (this.last !== undefined) return;
    if (next !== undefined)
      throw`,
    },
    {
      // A second protection would refuse such a log.
      file: "src/raftlog/persister.ts",
      from: "    if (lastBatch < batchMin) throw setBackError(directory, batchMin, lastBatch);",
      to: "    void setBackError;\n    void lastBatch;\n    void batchMin;",
    },
  ],
  story: "corruptOldSegment",
  runsMax: 10,
};
