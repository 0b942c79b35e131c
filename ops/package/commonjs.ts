/**
 * Adds the client as CommonJS to the compiled library, for Jest and for versions of Node.js that cannot require an ES module.
 *
 *     bun commonjs.ts LIBRARY
 */
import { cpSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { clientEntries, commonJsBundle, commonJsEntry } from "./bundles.ts";
import { reachedFrom } from "./reached.ts";

const library = resolve(process.argv[2]!);
const target = join(library, "commonjs");
const entries = Object.values(clientEntries);

// TypeScript takes a declaration for CommonJS only below such a package.json.
const declarations = reachedFrom(library, entries.map((entry) => `${entry}.d.ts`));
for (const file of declarations) cpSync(join(library, file), join(target, file));
writeFileSync(join(target, "package.json"), '{"type": "commonjs"}\n');

await Bun.write(join(target, "bundle.js"), await commonJsBundle({ external: ["abstract-level", "yaml"] }));
for (const entry of entries) writeFileSync(join(target, `${entry}.js`), commonJsEntry(relative(dirname(entry), "bundle.js"), entry));
