import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A rename that commits a step is not made durable.",
  edits: [
    {
      file: "src/env/disk/rename-durably.ts",
      from: 'disk.syncFolder(to.slice(0, to.lastIndexOf("/")));',
      to: "",
    },
  ],
  hasLayout: true,
  isStatic: true,
  runsMax: 100,
};
