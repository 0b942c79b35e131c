import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runScript } from "./script.ts";

/**
 * `UPDATE=1 bun test test/unit/raft/scripts.test.ts` replaces the expected output. Read the difference before you commit it.
 */
const { UPDATE } = process.env;
const directory = join(import.meta.dir, "scripts");

for (const name of readdirSync(directory).sort()) {
  test(`script ${name}`, () => {
    const path = join(directory, name);
    const written = readFileSync(path, "utf8");
    const now = runScript(written);
    if (UPDATE !== undefined) writeFileSync(path, now);
    else expect(now).toBe(written);
  });
}
