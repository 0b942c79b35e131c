import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A request for progress is answered with the present revision, although events still wait.",
  edits: [
    {
      file: "src/service/watch/watches.ts",
      from: "    watcher.isProgressAsked = true;\n",
      to: "    watcher.sink.page(this.#pages.empty(this.#replica.machine.revision));\n    watcher.sink.progress();\n",
    },
  ],
  hasWatchers: true,
  runsMax: 100,
};
