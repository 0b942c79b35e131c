import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "Every Txn of ranges is answered from the state of its member.",
  edits: [
    {
      file: "src/protocols/etcd/kv/txn-request.ts",
      from: "requestRange?.serializable === true",
      to: "requestRange !== undefined",
    },
  ],
  hasEtcdClients: true,
  isStatic: true,
  runsMax: 100,
};
