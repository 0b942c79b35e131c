import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The watchers of a node miss the events in a state that the node has fetched.",
  edits: [
    {
      file: "src/kv/state-machine.ts",
      from: "state.events.listener?.replaced(oldRevision);",
      to: "",
    },
  ],
  story: "snapshotOverLongerLog",
  runsMax: 30,
};
