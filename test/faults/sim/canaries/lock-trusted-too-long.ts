import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client trusts its lock for longer than the time to live.",
  edits: [{ file: "src/client/lease/lease-state.ts", from: "trustedShare = 0.9;", to: "trustedShare = 2;" }],
  hasLocks: true,
  runsMax: 40,
};
