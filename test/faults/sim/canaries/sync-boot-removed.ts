import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A boot is not durable in the directory's list before other members hear of it.",
  edits: [
    {
      file: "src/replica/boots/boot-list.ts",
      from: `record.take());
    file.sync();
`,
      to: "record.take());\n",
    },
  ],
  runsMax: 20,
};
