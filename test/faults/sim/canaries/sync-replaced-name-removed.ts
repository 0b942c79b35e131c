import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "The rename of MANIFEST or identity is not made durable.",
  edits: [
    {
      file: "src/env/disk/replace-file.ts",
      from: `  disk.syncFolder(directory);
`,
      to: "",
    },
  ],
  runsMax: 300,
};
