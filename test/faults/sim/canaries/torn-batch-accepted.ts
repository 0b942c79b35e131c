import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A batch of the Raft log is accepted without a check of its checksum.",
  edits: [
    {
      file: "src/raftlog/batch-reader.ts",
      from: "    if (payloadCrc(this.payload, this.#seed) !== header.payloadCrc) {",
      to: "    if (payloadCrc(this.payload, this.#seed) === -1) {",
    },
  ],
  story: "tornBatches",
  runsMax: 10,
};
