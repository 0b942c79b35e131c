import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A member that does not lead passes on a request that another member has already passed on.",
  edits: [
    {
      file: "src/protocols/native/client-requests.ts",
      from: "    return (this.options & mayForward) !== 0;",
      to: "    return (this.options & (mayForward | isForwarded)) !== 0;",
    },
  ],
  story: "forwardedToOldLeader",
  runsMax: 10,
};
