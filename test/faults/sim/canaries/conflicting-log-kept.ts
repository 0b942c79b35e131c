import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "After a snapshot is installed, the node keeps log entries that contradict the snapshot.",
  edits: [
    {
      file: "src/raft/raft-log.ts",
      from: "    const goesOn = this.has(snapshot);",
      to: "    const goesOn = this.has(snapshot) || snapshot.index <= this.lastIndex;",
    },
  ],
  story: "snapshotOverLongerLog",
  runsMax: 10,
};
