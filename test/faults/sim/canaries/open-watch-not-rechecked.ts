import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A watch goes on after its permission was revoked, until the next periodic check.",
  edits: [
    {
      file: "src/service/watch/watches.ts",
      from: "if (this.#checkedRevision !== this.#access.authorizer.revision) this.#checkPermissions();",
      to: "",
    },
  ],
  isStatic: true,
  hasUsers: true,
  runsMax: 60,
};
