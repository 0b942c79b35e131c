import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A write returns the previous value to a user who may not read it.",
  edits: [
    { file: "src/kv/users/permissions.ts", from: ' && (!showsValue || rights.mayUse("read", keys))', to: "" },
  ],
  isStatic: true,
  hasUsers: true,
  runsMax: 60,
};
