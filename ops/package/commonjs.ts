/**
 * Adds the client as CommonJS to the compiled library, for Jest and for versions of Node.js that cannot require an ES module.
 * Both entry points come from one bundle, so that they share their classes.
 *
 *     bun commonjs.ts LIBRARY
 */
import { cpSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { reachedFrom } from "./reached.ts";

const library = resolve(process.argv[2]!);
const target = join(library, "commonjs");
const entries = ["client/kv-client", "client/level/cluster-level"];

// TypeScript takes a declaration for CommonJS only below such a package.json.
const declarations = reachedFrom(library, entries.map((entry) => `${entry}.d.ts`));
for (const file of declarations) cpSync(join(library, file), join(target, file));
writeFileSync(join(target, "package.json"), '{"type": "commonjs"}\n');

// Each entry point loads on demand, because abstract-level is optional.
const loaders = resolve("src/loaders.cjs");
const { outputs } = await Bun.build({
  entrypoints: [loaders],
  files: { [loaders]: entries.map((entry) => `exports["${entry}"] = () => require("./${entry}.ts");\n`).join("") },
  target: "node",
  format: "cjs",
  external: ["abstract-level", "yaml"],
});
await Bun.write(join(target, "bundle.js"), outputs[0]!);
for (const entry of entries) {
  const bundle = relative(dirname(entry), "bundle.js");
  writeFileSync(join(target, `${entry}.js`), `module.exports = require("${bundle}")["${entry}"]();\n`);
}
