import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A request for progress is answered although a watch of the stream is behind.",
  edits: [
    {
      file: "src/protocols/etcd/watch/watch-stream.ts",
      from: "if (!watch.isSynced) return;",
      to: "if (!watch.hasBegun) return;",
    },
  ],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
