import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A full row of events is not written to the store.",
  edits: [
    {
      file: "src/kv/history/event-log.ts",
      from: `    this.save(revision);
    this.#row.clear();
`,
      to: `    this.#isSaved = true;
    this.#row.clear();
`,
    },
  ],
  hasPrograms: true,
  runsMax: 50,
};
