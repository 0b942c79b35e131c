import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "MANIFEST names files before their content is durable.",
  edits: [
    {
      file: "src/leveldb/run/table-writer.ts",
      from: "    this.#table.finish();\n",
      to: "",
    },
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "    writeManifest(this.#env.disk, this.#directory, installed);\n",
      to: `    writeManifest(this.#env.disk, this.#directory, installed);
    for (const { file } of build.outputs)
      this.#env.disk.open(runPath(this.#directory, file.number), "write").sync();
`,
    },
  ],
  kinds: ["power-cut-at"],
  runsMax: 300,
};
