import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A leader that is no longer a voter counts its own disk for the majority.",
  edits: [
    {
      file: "src/raft/leader.ts",
      from: "    const replicated = quorumIndex(configuration(), (voter) =>",
      to: `    const own = configuration();
    const counted = { ...own, incoming: [...new Set([...own.incoming, id])] };
    const replicated = quorumIndex(counted, (voter) =>`,
    },
  ],
  kinds: ["remove", "join", "replace"],
  runsMax: 200,
};
