import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A watcher whose next events are compacted goes on after them.",
  edits: [
    {
      file: "src/service/watch/watches.ts",
      from: "return this.#end(first, this.#compacted(first.revision));",
      to: "return this.#enqueue(Object.assign(first, { revision: machine.compactRevision + 1, passed: 0 }));",
    },
  ],
  hasWatchers: true,
  hasPrograms: true,
  runsMax: 100,
};
