import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { findTopic } from "../../../src/cli/args.ts";
import { commands } from "../../../src/cli/main/commands.ts";
import { shortCallIn, shortCommands } from "../../../src/cli/main/short-commands.ts";
import { World } from "./world.ts";

test("each short word loads the command that the whole list has for it", async () => {
  for (const [word, load] of shortCommands) expect(await load()).toBe(findTopic([word], commands));
});

test("a short command runs after global flags in all their forms", async () => {
  const world = new World();
  await world.run("put", "k", "v");
  for (const line of ["get k", "-e a:1 get k", "--endpoints=a:1 --timeout 1s get k", "get -o plain -- k"]) {
    expect(await (await shortCallIn(line.split(" ")))(world)).toBe(0);
    expect(Buffer.from(world.takeBytes()).toString()).toBe("v\n");
  }
});

test("help, usage errors and other commands are left to the whole list", async () => {
  const lines = [
    "",
    "get -h",
    "get k --version",
    "get k --ttl 1s",
    "cas k",
    "--user get status",
    "watch get",
  ];
  for (const line of lines) expect([line, await shortCallIn(line.split(" "))]).toEqual([line, undefined]);
});

test("a short command imports no module that is slow to load; env/node-modules.ts has those", () => {
  const commandFiles = readFileSync("src/cli/main/short-commands.ts", "utf8").matchAll(/import\("(.+?)"\)/g);
  const names = ["program.ts", "../open-client.ts", ...commandFiles.map(([, name]) => name)];
  const files = new Set(names.map((name) => join("src/cli/main", name)));
  const transpiler = new Bun.Transpiler({ loader: "ts" });
  const slow = [];
  for (const file of files) {
    // The build leaves the second file out, because the command line uses nothing of it.
    if (file.endsWith(".json") || file === "src/client/configured-ends.ts") continue;
    for (const { kind, path } of transpiler.scan(readFileSync(file)).imports) {
      if (kind !== "import-statement") continue;
      if (path.startsWith(".")) files.add(join(dirname(file), path));
      else if (!["node:module", "nanoid", "kvraft/package.json"].includes(path))
        slow.push(`${file} imports ${path}`);
    }
  }
  expect(slow).toEqual([]);
  expect(files).toContain("src/env/net/tcp-dial.ts");
});
