import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A keep-alive is confirmed before its renewal is committed.",
  edits: [
    {
      file: "src/protocols/etcd/lease-methods.ts",
      from: ": call.db.renew(call, leaseOf(ID), true);",
      to: ": Promise.race([call.db.renew(call, leaseOf(ID), true), { revision: 1, ttlMs: 2000 }]);",
    },
  ],
  hasEtcdClients: true,
  hasLeases: true,
  isStatic: true,
  runsMax: 100,
};
