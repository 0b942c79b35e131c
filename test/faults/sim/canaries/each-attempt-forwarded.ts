import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A follower forwards each attempt of a write, although the first one is still under way.",
  edits: [
    {
      file: "src/protocols/native/forwarder.ts",
      from: "    if (earlier?.leader === leader) return earlier.continueFor(caller);",
      to: "",
    },
  ],
  story: "largePutAtSlowFollower",
  runsMax: 5,
};
