import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "An uncommitted configuration remains in force after a snapshot has replaced the log (openraft 1808).",
  edits: [
    {
      file: "src/raft/configurations.ts",
      from: "    const later = logGoesOn ? this.#stack.filter((logged",
      to: `    if (this.#stack.length > 1) return;
    const later = logGoesOn ? this.#stack.filter((logged`,
    },
  ],
  kinds: ["join", "remove", "isolate", "lag-crash"],
  runsMax: 400,
};
