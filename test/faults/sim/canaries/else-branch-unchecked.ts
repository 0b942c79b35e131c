import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The else branch of a transaction needs no permission.",
  edits: [
    {
      file: "src/kv/users/permissions.ts",
      from: "for (const operation of ifFalse) if (!mayDo(operation, rights)) return false;",
      to: "",
    },
  ],
  isStatic: true,
  hasUsers: true,
  runsMax: 60,
};
