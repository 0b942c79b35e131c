/** `make bench NAME=x`. A benchmark is a file here whose first comment ends with a `@benchmark` tag, which `list` prints. */
import { readFileSync } from "node:fs";

const benchmarks = new Map<string, { path: string; summary: string }>();
for (const file of [...new Bun.Glob("**/*.ts").scanSync(import.meta.dir)].sort()) {
  const path = `${import.meta.dir}/${file}`;
  const summary = /@benchmark\s(.*?)\s*\*\//s.exec(readFileSync(path, "utf8"))?.[1].replaceAll("\n *", "");
  if (summary) benchmarks.set(file.replace(/(\/main)?\.ts$/, ""), { path, summary });
}

function printList() {
  console.log("Usage: make bench NAME=etcd ONLY=put,get ROUNDS=1");
  console.log("WARM_UP is in seconds. OTHERS names further binaries of kvraft to compare.\n");
  for (const [name, { summary }] of benchmarks) {
    const lines = Bun.wrapAnsi(summary.replaceAll(": ", ":\n"), 80);
    console.log(`  ${name.padEnd(16)} ${lines.replaceAll("\n", "\n".padEnd(20))}`);
  }
}

const name = process.argv[2];
if (name === "list") printList();
else if (benchmarks.has(name))
  process.exitCode = await Bun.spawn([process.execPath, benchmarks.get(name).path], { stdio: [0, 1, 2] })
    .exited;
else {
  console.error(
    `Cannot run the benchmark "${name}": there is none with this name; choose one of ${[...benchmarks.keys()].join(" ")}`,
  );
  process.exitCode = 2;
}
