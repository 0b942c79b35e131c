import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The client delivers the first part of a large revision without its rest.",
  edits: [
    {
      file: "src/client/watch/open-watch.ts",
      from: " && this.#part[0]!.revision <= upTo)",
      to: ")",
    },
  ],
  hasWatchers: true,
  hasPrograms: true,
  runsMax: 100,
};
