import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Every Range is answered from the state of its member.",
  edits: [
    {
      file: "src/protocols/etcd/kv/range.ts",
      from: "call.db.get(call, key, isStale)",
      to: "call.db.get(call, key, true)",
    },
  ],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
