import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { commitAll, copyCheckout } from "../../support/checkout.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { pathWith, root, run, shellTools, tsc } from "../package/run.ts";

// Goal: each way to install the package gives a command that runs a cluster, and a library with types. The package
// managers use the registry, on machines that have no make, and only one of Node.js and Bun.

afterAll(cleanUp);

let stopCluster: (() => Promise<unknown>) | undefined;
afterEach(async () => {
  await stopCluster?.();
  stopCluster = undefined;
});

const sources = { tarball: "", git: "" };

beforeAll(async () => {
  const directory = temporaryDirectory();
  const name = await run(["npm", "pack", "--ignore-scripts", "--pack-destination", directory], root);
  sources.tarball = join(directory, name.trim());
  const clone = join(directory, "kvraft");
  copyCheckout(clone, ":!test");
  await commitAll(clone);
  sources.git = `git+file://${clone}`;
});

function machineWith(manager: "npm" | "bun") {
  const [directory, prefix] = [join(temporaryDirectory(), "my project"), temporaryDirectory()];
  mkdirSync(directory);
  writeFileSync(join(directory, "package.json"), '{"type": "module"}');
  const programs = pathWith(...shellTools, "git", ...(manager === "npm" ? ["node", "npm", "npx"] : ["bun"]));
  const variables = {
    PATH: `${prefix}/bin:${programs}`,
    npm_config_prefix: prefix,
    npm_config_prefer_offline: "true",
    BUN_INSTALL_BIN: `${prefix}/bin`,
    BUN_INSTALL_GLOBAL_DIR: `${prefix}/global`,
  };
  return {
    directory,
    prefix,
    run: (...words: string[]) => run(["/bin/sh", "-c", 'exec "$@"', "sh", ...words], directory, variables),
  };
}

/** Starts a cluster with the installed command, uses it, and returns its URL. */
async function useCommand(machine, ...kvraft: string[]): Promise<string> {
  stopCluster = () => machine.run(...kvraft, "dev", "--stop");
  const started = await machine.run(
    ...kvraft,
    "dev",
    "--detach",
    "--nodes",
    "1",
    "--port",
    `${freePorts(1)[0]}`,
    "-o",
    "json",
  );
  const { url, http } = JSON.parse(started);
  await machine.run(...kvraft, "put", "a", "1", "-e", url);
  expect(await machine.run(...kvraft, "get", "a", "-e", url)).toBe("1\n");
  expect(await (await fetch(`${http[0]}/console/script.js`)).text()).toContain("MIT License");
  // A backup over HTTP needs a second thread of the program.
  expect(await (await fetch(`${http[0]}/v1/snapshot`)).text()).toStartWith("SQLite format 3");
  return url;
}

async function checkTypes({ directory }): Promise<void> {
  const source = `import { makeKVClient } from "kvraft";
    ${["cluster-level", "level", "leveldb", "server"].map((name) => `import "kvraft/${name}";`).join("")}
    export const value: string | undefined = await makeKVClient("a:1").get("a");
    // @ts-expect-error: the types are not any.
    await makeKVClient("a:1").put("a", 1);`;
  writeFileSync(join(directory, "types.ts"), source);
  const types = { typeRoots: [join(root, "node_modules")], types: ["bun-types"], skipLibCheck: true };
  const compilerOptions = {
    ...types,
    strict: true,
    module: "preserve",
    target: "esnext",
    allowImportingTsExtensions: true,
  };
  writeFileSync(join(directory, "types.json"), JSON.stringify({ files: ["types.ts"], compilerOptions }));
  expect(await run([tsc, "--noEmit", "-p", "types.json"], directory)).toBe("");
}

test.each([
  ["npm", "tarball"],
  ["npm", "git"],
  ["bun", "tarball"],
  ["bun", "git"],
] as const)("%s installs the %s into a project", async (manager, source) => {
  const machine = machineWith(manager);
  const runtime = manager === "npm" ? "node" : "bun";
  await machine.run(manager, "install", sources[source]);
  // The library comes first, because the first start of the command may build it.
  await checkTypes(machine);
  const program = `import { makeKVClient } from "kvraft";
    const client = makeKVClient(process.argv[2] ?? "a:1");
    if (process.argv[2]) console.log(await client.get("a"));
    await client.close();`;
  writeFileSync(join(machine.directory, "program.js"), program);
  await machine.run(runtime, "program.js");
  const url = await useCommand(
    machine,
    ...(manager === "npm" ? ["npx", "--no", "--"] : ["bun", "run", "--silent"]),
    "kvraft",
  );
  expect(await machine.run(runtime, "program.js", url)).toBe("1\n");
});

test("the library and the embedded database work on the oldest Bun that the package names", async () => {
  const version = (await Bun.file(join(root, "package.json")).json()).engines.bun.replace(">=", "");
  const runtime = `@oven/bun-linux-${process.arch === "arm64" ? "aarch64" : "x64"}@${version}`;
  const machine = machineWith("npm");
  await machine.run("npm", "install", sources.tarball, `oldest@npm:${runtime}`);
  const program = `import { makeKVClient } from "kvraft";
    import { LevelDB } from "kvraft/leveldb";
    const [client, db] = [makeKVClient(process.argv[2]), LevelDB.open("embedded", { createIfMissing: true })];
    await db.put("copy", await client.get("a"));
    await Promise.all([client.close(), db.close()]);
    const again = LevelDB.open("embedded");
    console.log(Bun.version, Buffer.from(await again.get("copy")).toString());
    await again.close();`;
  writeFileSync(join(machine.directory, "program.js"), program);
  const url = await useCommand(machine, "npx", "--no", "--", "kvraft");
  expect(await machine.run("node_modules/oldest/bin/bun", "program.js", url)).toBe(`${version} 1\n`);
});

test.each(["npm", "bun"] as const)("%s installs the tarball with -g", async (manager) => {
  const machine = machineWith(manager);
  await machine.run(manager, "install", "-g", sources.tarball);
  await useCommand(machine, "kvraft");
});

test("npm refuses to install from git with -g, and names the way", async () => {
  const machine = machineWith("npm");
  await expect(machine.run("npm", "install", "-g", sources.git)).rejects.toThrow("run npm pack in a clone");
});

test("the manual's line installs from a new clone", async () => {
  const machine = machineWith("npm");
  const [line] = /^npm install -g .*/m.exec(await Bun.file(join(root, "docs/deployment.md")).text())!;
  await machine.run("sh", "-c", `git clone -q "$0" kvraft && cd kvraft && ${line}`, sources.git.slice(4));
  await useCommand(machine, "kvraft");
});
