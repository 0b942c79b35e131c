import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "An import ends before the removal of etcd's WAL is durable.",
  edits: [{ file: "src/offline/etcd-swap.ts", from: "disk.syncFolder(directory);", to: "" }],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
