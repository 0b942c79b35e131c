import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A pooled buffer goes back to the pool before its bytes are sent.",
  edits: [
    {
      file: "src/protocols/etcd/transport/grpc-stream.ts",
      from: "if (!isPooled(part)) return;",
      to: "releaseChunk(part);\nif (!isPooled(part)) return;",
    },
  ],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
