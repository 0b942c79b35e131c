/** Deliberate faults that the model must notice. `bun breaks.ts NAME` runs one seed with one of them. */
import { editedTexts, loadInstead } from "../../faults/sim/canary.ts";

export const breaks = {
  "a compaction takes unsaved history": {
    file: "src/kv/history/change-feed.ts",
    from: "views.push(new HistoryView(this.#state));",
    to: "",
    noticed: /the backup has a gap/,
  },
  "a revision ends with its first row of events": {
    file: "src/kv/history/history-view.ts",
    from: 'if (kind !== "put") yield',
    to: 'if (place.part > 0); else if (kind !== "put") yield',
    noticed: /the keys of revision \d+ differ/,
  },
  "a lease that ended before a takeover comes back": {
    file: "src/kv/history/history-view.ts",
    from: 'yield { kind: "forget leases" };',
    to: "",
    noticed: /the leases of revision \d+ differ/,
  },
};

if (import.meta.main) {
  loadInstead(editedTexts({ edits: [breaks[process.argv[2]]] }));
  const { cleanUp } = await import("../../support/state/directories.ts");
  const { runModel } = await import("./model-run.ts");
  await runModel(1).catch((error) => console.log(error.message));
  cleanUp();
}
