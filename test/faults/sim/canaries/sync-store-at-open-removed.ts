import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A store that is opened removes files that an older MANIFEST names, before the new MANIFEST is durable.",
  edits: [
    {
      file: "src/leveldb/run/run-directory.ts",
      from: `      env.disk.syncFolder(directory);
      removeOrphans(`,
      to: "      removeOrphans(",
    },
  ],
  story: "unsyncedManifest",
  runsMax: 10,
};
