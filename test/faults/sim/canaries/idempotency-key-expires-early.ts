import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "An idempotency key is forgotten after half a second.",
  edits: [{ file: "src/kv/idempotency-table.ts", from: "> idempotencyLifeMs + batchMsMax", to: "> 500" }],
  hasEtcdClients: true,
  runsMax: 20,
};
