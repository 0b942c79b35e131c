/**
 * Removes from the compiled library what no export of package.json reaches. The compiler writes every file that it has read.
 *
 *     bun prune.ts LIBRARY
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { exports } from "../../package.json";
import { reachedFrom } from "./reached.ts";

const library = process.argv[2]!;
const entries = [...JSON.stringify(exports).matchAll(/"\.\/dist\/library\/(?!commonjs\/)([^"]+)"/g)].map(([, file]) => file!);
const reached = reachedFrom(library, entries);
for (const file of [...new Bun.Glob("**").scanSync(library)]) if (!reached.has(file)) rmSync(join(library, file));
