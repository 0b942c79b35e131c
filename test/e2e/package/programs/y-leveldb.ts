// Runs the tests that the package y-leveldb contains, unchanged. They get kvraft in place of the package `level`: the
// cluster at the given URL, or else a directory.
import { createRequire } from "node:module";
import { join } from "node:path";
import { KvraftClusterLevel } from "kvraft/cluster-level";

const url = process.argv[2];
const onDirectory = url === undefined ? await import("kvraft/level") : undefined;
let opened = 0;

function Level(location: string, options: object) {
  opened++;
  if (onDirectory !== undefined) return new onDirectory.KvraftLevel(location, options);
  return new KvraftClusterLevel(url!, { ...options, prefix: `${location}/`, timeoutMs: 60_000 });
}

process.on("exit", () => console.log(`${opened} databases of kvraft`));
const tests = join(createRequire(import.meta.url).resolve("y-leveldb"), "../test.cjs");
const load = createRequire(tests);
const level = load.resolve("level");
load.cache[level] = { exports: { Level }, loaded: true } as NodeJS.Module;
load(tests);
