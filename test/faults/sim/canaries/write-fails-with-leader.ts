import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A write without a session fails as soon as its leader cannot answer.",
  edits: [
    { file: "src/service/tagged-writes.ts", from: "#waitsForLog = true;", to: "#waitsForLog = false;" },
  ],
  hasEtcdClients: true,
  runsMax: 100,
};
