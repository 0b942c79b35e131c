/** Holds a temporary directory until stdin ends. With the argument `listens`, it survives one SIGTERM, as commands do. */
import { readFileSync, writeFileSync } from "node:fs";
import { inTemporaryFolder } from "../../../src/env/storage/temporary-folder.ts";

if (process.argv[2] === "listens") process.once("SIGTERM", () => setImmediate(() => console.log("survived")));
await inTemporaryFolder(async (folder) => {
  writeFileSync(`${folder}/backup`, "the secret");
  console.log(folder);
  if (process.argv[2] === "blocks") readFileSync(0);
  else await Bun.stdin.text();
});
