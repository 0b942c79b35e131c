/**
 * Writes the files of the package `kvraft-client`: the client as ES modules and as CommonJS, with no dependency.
 *
 *     bun client.ts DIRECTORY
 */
import { cpSync } from "node:fs";
import { join, resolve } from "node:path";
import type { BunPlugin } from "bun";
import { engines, license, peerDependencies, peerDependenciesMeta, version } from "../../package.json";
import { clientEntries, commonJsBundle, commonJsEntry } from "./bundles.ts";
import { noticesOf } from "./notices.ts";

const target = process.argv[2]!;
const write = (name: string, content: string | Blob) => Bun.write(join(target, name), content);
const entries = Object.values(clientEntries);
const entrypoints = entries.map((entry) => resolve(`src/${entry}.ts`));

// The build of yaml for Node.js calls `require`, which fails in an application's bundle of ES modules.
const yamlAsModules: BunPlugin = {
  name: "yaml as ES modules",
  setup: (build) => void build.onResolve({ filter: /^yaml$/ }, () => ({ path: resolve("node_modules/yaml/browser/index.js") })),
};
const options = { external: ["abstract-level"], plugins: [yamlAsModules] };
const naming = { entry: "[dir]/[name].mjs", chunk: "shared-[hash].mjs" };
// Splitting renames the exported classes, and Node.js would print "KVError2".
const split = { splitting: true, minify: { keepNames: true } };
await Bun.build({ ...options, ...split, entrypoints, target: "node", root: "src", naming, outdir: join(target, "lib") });
await write("lib/bundle.js", await commonJsBundle(options));

// Both formats share the declarations, so their types are the same.
cpSync("ops/package/declarations", join(target, "types"), { recursive: true });

const exports: Record<string, unknown> = {};
for (const [name, entry] of Object.entries(clientEntries)) {
  // Resolvers that ignore `exports` find these files by their names.
  await write(`${name}.js`, commonJsEntry("./lib/bundle.js", entry));
  for (const ending of ["d.ts", "d.mts"]) await write(`${name}.${ending}`, `export * from "./types/${name}.js";\n`);
  const module = `./lib/${entry}.mjs`;
  exports[name === "index" ? "." : `./${name}`] = {
    import: { types: `./${name}.d.mts`, default: module },
    // Whoever can require an ES module gets it: then there is one KVError, and no bundler looks for abstract-level.
    require: { types: `./${name}.d.ts`, module, "module-sync": module, bun: module, default: `./${name}.js` },
  };
}

const manifest = {
  name: "kvraft-client",
  version,
  description: "The client of kvraft, a replicated key-value database: typed collections, live caches, service discovery and locks",
  license,
  type: "commonjs",
  sideEffects: false,
  main: "./index.js",
  types: "./index.d.ts",
  exports: { ...exports, "./package.json": "./package.json" },
  engines,
  peerDependencies,
  peerDependenciesMeta,
};
await write("package.json", `${JSON.stringify(manifest, undefined, 2)}\n`);
await write("README.md", Bun.file("ops/package/client-readme.md"));
await write("LICENSE", Bun.file("LICENSE"));
await write("THIRD-PARTY-NOTICES", `kvraft-client contains the following software of others.\n${await noticesOf([entrypoints[0]!])}`);
