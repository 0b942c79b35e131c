// Goal: the programs on the pages run, and each `console.log` prints the comment at the end of its line.
import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { cleanUp, temporaryDirectory, track } from "../../../support/processes/processes.ts";

afterAll(cleanUp);

const modules: Record<string, string> = {
  "kvraft/level": resolve("src/leveldb/embedded/kvraft-level.ts"),
  "kvraft/leveldb": resolve("src/leveldb/embedded/embedded-level-db.ts"),
  "classic-level": resolve("node_modules/classic-level"),
};

test.each(["docs/level.md"])("the embedded examples of %s print what it shows", async (page) => {
  const programs = [...readFileSync(page, "utf8").matchAll(/```ts\n([^`]*"kvraft\/level[\s\S]*?)```/g)];
  expect(programs.length).toBeGreaterThan(0);
  const cwd = temporaryDirectory();
  for (const [, program] of programs) {
    writeFileSync(
      `${cwd}/example.ts`,
      program!.replace(/from "(.*)"/g, (_, name) => `from "${modules[name] ?? name}"`),
    );
    const child = track(
      Bun.spawn([process.execPath, "example.ts"], { cwd, stderr: "inherit", env: { NO_COLOR: "1" } }),
    );
    const shown = [...program!.matchAll(/console\.log.* \/\/ (.*\n)/g)].map(([, line]) => line).join("");
    expect([await child.stdout.text(), await child.exited]).toEqual([shown, 0]);
  }
});
