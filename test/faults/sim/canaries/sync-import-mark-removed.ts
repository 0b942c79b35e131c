import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "An import takes the place of etcd's database before its mark is durable.",
  edits: [{ file: "src/offline/etcd-swap.ts", from: "disk.syncFolder(snap);", to: "" }],
  hasLayout: true,
  isStatic: true,
  runsMax: 300,
};
