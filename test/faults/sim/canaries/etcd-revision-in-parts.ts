import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A watch without fragments gets a revision in several responses.",
  edits: [
    {
      file: "src/protocols/etcd/watch/etcd-watch.ts",
      from: "if (isWhole || this.request.fragment",
      to: "if (isWhole || !this.request.fragment",
    },
  ],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
