import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A transaction inside of another one needs no permission.",
  edits: [
    {
      file: "src/kv/users/permissions.ts",
      from: "return mayRun(operation.transaction, rights);",
      to: "return true;",
    },
  ],
  isStatic: true,
  hasUsers: true,
  runsMax: 60,
};
