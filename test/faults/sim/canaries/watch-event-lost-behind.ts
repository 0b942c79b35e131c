import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A watcher that falls behind misses the last event that left the memory.",
  edits: [
    {
      file: "src/service/watch/recent-events.ts",
      from: "bucket.since = last.revision + 1",
      to: "bucket.since = last.revision",
    },
  ],
  hasWatchers: true,
  runsMax: 100,
};
