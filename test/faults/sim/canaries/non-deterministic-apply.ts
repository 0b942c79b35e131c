import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "Each process ignores every fiftieth command that it applies, so the state depends on more than the log.",
  edits: [
    {
      file: "src/kv/state-machine.ts",
      from: "        : execute(state, command, this.#sessions);",
      to: `        : ++applications % 50 === 0 ? plainResult("OK", state.revision) : execute(state, command, this.#sessions);`,
    },
    {
      file: "src/kv/state-machine.ts",
      from: "function decodeOrStop(",
      to: `let applications = 0;

function decodeOrStop(`,
    },
  ],
  runsMax: 50,
};
