import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns the files of the compiled library that these files import, directly or not, with themselves. */
export function reachedFrom(library: string, entries: readonly string[]): Set<string> {
  const reached = new Set(entries);
  for (const file of reached) {
    const ending = file.endsWith(".d.ts") ? ".d.ts" : ".js";
    for (const [, path] of readFileSync(join(library, file), "utf8").matchAll(/"(\.\.?\/[^"]+)\.[jt]s"/g)) {
      const imported = join(file, `../${path}${ending}`);
      if (existsSync(join(library, imported))) reached.add(imported);
    }
  }
  return reached;
}
