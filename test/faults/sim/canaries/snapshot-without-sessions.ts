import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A fetched state lacks the sessions, so a retry is applied again.",
  edits: [
    {
      file: "src/service/snapshots.ts",
      from: "store.scanDurable({ limit,",
      to: "store.scanDurable({ limit: new Uint8Array([0x73]),",
    },
  ],
  runsMax: 50,
};
