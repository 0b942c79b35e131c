/** Holds a temporary directory until stdin ends. With the argument `listens`, it survives one SIGTERM, as commands do. */
import { readFileSync, writeFileSync } from "node:fs";
import { inTemporaryDirectory } from "../../../src/env/storage/temporary-directory.ts";

if (process.argv[2] === "listens") process.once("SIGTERM", () => setImmediate(() => console.log("survived")));
await inTemporaryDirectory(async (directory) => {
  writeFileSync(`${directory}/backup`, "the secret");
  console.log(directory);
  if (process.argv[2] === "blocks") readFileSync(0);
  else await Bun.stdin.text();
});
