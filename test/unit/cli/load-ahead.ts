/**
 * Loads the code that the commands load on demand. A test in virtual time lets a millisecond pass in each turn of the event
 * loop, and the first `import()` of a file takes thousands of turns on a busy machine. A later one takes none.
 */
import { dirname, join } from "node:path";

const cli = join(import.meta.dir, "../../../src/cli");
const transpiler = new Bun.Transpiler({ loader: "ts" });
// The fuzz targets also run as an executable, which contains all code and has no sources to read.
const files = Bun.isStandaloneExecutable
  ? []
  : [...new Bun.Glob("**/*.ts").scanSync({ cwd: cli, absolute: true })].sort();

// One at a time and in the order of the source, because some files need the effects of those before them.
// The notices exist only after a build.
for (const file of files)
  for (const { kind, path } of transpiler.scanImports(await Bun.file(file).text()))
    if (kind === "dynamic-import" && !path.endsWith(".txt"))
      await import(Bun.resolveSync(path, dirname(file)));
