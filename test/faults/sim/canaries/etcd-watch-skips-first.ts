import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A watch begins after the revision that its client names.",
  edits: [
    {
      file: "src/protocols/etcd/watch/watch-stream.ts",
      from: ": numberOf(startRevision)",
      to: ": numberOf(startRevision) + 1",
    },
  ],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
