import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "MANIFEST names the rows of a fetched state before these rows are durable.",
  edits: [
    {
      file: "src/leveldb/run/table-writer.ts",
      from: `    this.#table.finish();
`,
      to: "",
    },
    {
      file: "src/leveldb/compaction/compactor.ts",
      from: "    if (build.outputs.length > 0) this.#env.disk.syncFolder(this.#directory);",
      to: `    if (install === undefined)
      for (const { file } of build.outputs) this.#env.disk.open(runPath(this.#directory, file.number), "write").sync();
    if (build.outputs.length > 0) this.#env.disk.syncFolder(this.#directory);`,
    },
  ],
  kinds: ["lag-crash"],
  runsMax: 200,
};
