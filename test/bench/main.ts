/** `make bench NAME=x`. A benchmark is a file here whose first comment ends with a `@benchmark` tag, which `list` prints. */
import { readFileSync } from "node:fs";

const benchmarks = new Map<string, { path: string; summary: string }>();
for (const file of [...new Bun.Glob("**/*.ts").scanSync(import.meta.dir)].sort()) {
  const path = `${import.meta.dir}/${file}`;
  const summary = /@benchmark\s(.*?)\s*\*\//s.exec(readFileSync(path, "utf8"))?.[1].replaceAll("\n *", "");
  if (summary) benchmarks.set(file.replace(/(\/main)?\.ts$/, ""), { path, summary });
}

const name = process.argv[2];
if (name === "list")
  for (const [each, { summary }] of benchmarks) console.log(`  ${each.padEnd(16)} ${summary}`);
else if (benchmarks.has(name))
  process.exitCode = await Bun.spawn([process.execPath, benchmarks.get(name).path], { stdio: [0, 1, 2] })
    .exited;
else {
  console.error(
    `Cannot run the benchmark "${name}": there is none with this name; choose one of ${[...benchmarks.keys()].join(" ")}`,
  );
  process.exitCode = 2;
}
