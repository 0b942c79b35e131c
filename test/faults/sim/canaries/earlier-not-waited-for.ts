import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault:
    "A copy of a member's directory takes the place of the member, although the member runs and answers.",
  edits: [
    {
      file: "src/replica/boots/liveness-probe.ts",
      from: "if (!isConnected(this.#nodeId, this.bootId)) return true;",
      to: "if (silenceMs > 0) return true;",
    },
  ],
  kinds: ["copy-beside"],
  runsMax: 100,
};
