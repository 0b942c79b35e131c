import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A forwarded command loses its user, and runs with the rights of the server.",
  edits: [
    {
      file: "src/protocols/native/forwarder.ts",
      from: "super(forwarder, caller.remainingMs, caller.login, id);",
      to: "super(forwarder, caller.remainingMs, clusterLogin, id);",
    },
  ],
  isStatic: true,
  hasUsers: true,
  runsMax: 60,
};
