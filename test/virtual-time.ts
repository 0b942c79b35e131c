/**
 * Prints the test files that the speed of the machine cannot affect, for `make test`. A file is left out if it, or a helper
 * that it imports, names a real clock, a socket, a thread or another process. `make test-rest` runs the files that are left out.
 */

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";

const realWorld = new RegExp(
  [
    /\bBun\.(sleep|spawn|serve|listen|connect|\$)|import \{ \$ \}|await fetch\(|new (Worker|HeldClock)\b/,
    /\b(setTimeout|setInterval|performance\.now|Date\.now|cpuUsage)\(/,
    /"node:(child_process|dgram|http2?|net|timers|tls|worker_threads)\b/,
    /\/(real-env|client-env|embedded-env|bun-clock|bun-workers|bun-net|node-grpc|live-bytes)\.ts"/,
    // These parts of the product use real timers or threads, whatever environment a test gives them.
    /\/src\/(cli\/|leveldb\/embedded\/kvraft-level|env\/storage\/directory-storage|server\/embedded-server)/,
  ]
    .map(({ source }) => source)
    .join("|"),
);

/** Whether the file, or a file of the tests that it imports, uses the real world. `read` returns the text of a file. */
export function usesRealWorld(file: string, read: (file: string) => string): boolean {
  const files = new Set([file]);
  for (const each of files) {
    const text = read(each);
    if (realWorld.test(text)) return true;
    for (const [, path] of text.matchAll(
      /^(?!import type )(?:import|export|\}).* from "(\.[^"]+\.ts)";$/gm,
    )) {
      const imported = join(dirname(each), path!);
      if (imported.startsWith("test/")) files.add(imported);
    }
  }
  return false;
}

if (import.meta.main) {
  const files = [...new Bun.Glob("test/{unit,cluster}/**/*.test.ts").scanSync()]
    .filter((file) => !/\.(model|long|search)\.test/.test(file))
    .sort();
  for (const file of files) if (!usesRealWorld(file, (path) => readFileSync(path, "utf8"))) console.log(file);
}
