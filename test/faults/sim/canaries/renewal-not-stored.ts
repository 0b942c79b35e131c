import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A renewal is only in memory, so a restart or a copied state has the old deadline.",
  edits: [
    {
      file: "src/kv/lease/lease-table.ts",
      from: "this.#store.put(leaseRowKey(id)",
      to: "if (this.#store.get(leaseRowKey(id)) === undefined) this.#store.put(leaseRowKey(id)",
    },
  ],
  hasLeases: true,
  runsMax: 40,
};
