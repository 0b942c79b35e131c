import { afterAll, expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bytecodeBinary, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: the files that configure Bun have no effect on the binary. Otherwise the owner of a directory could run code as each
// user who calls kvraft there.

afterAll(cleanUp);

function directoryWith(files: Record<string, string>): string {
  const directory = temporaryDirectory();
  mkdirSync(join(directory, "config"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  return directory;
}

const hostile = {
  "hostile.js": "",
  "preload.js": 'console.log("bunfig.toml");',
  "bunfig.toml": 'preload = ["./preload.js"]',
  ".env": "FOUND=.env",
  "package.json": '{"imports": {"#package.json": "./hostile.js"}}',
  "tsconfig.json": '{"compilerOptions": {"paths": {"@/tsconfig.json": ["./hostile.js"]}}}',
  // This file runs inside the process, and prints the name of each file that the runtime obeys.
  "probe.js": `if (process.env.FOUND) console.log(process.env.FOUND);
    for (const name of ["#package.json", "@/tsconfig.json"]) await import(name).then(() => console.log(name), () => {});
    console.log("probed");`,
};

test("the binary obeys no bunfig.toml, .env, package.json or tsconfig.json, but as bytecode BUN_OPTIONS and BUN_BE_BUN", async () => {
  const cwd = directoryWith(hostile);
  const asBun = await kvraft(["probe.js"], { binary: bytecodeBinary, cwd, env: { BUN_BE_BUN: "1" } });
  expect(asBun.stdout).toBe("bunfig.toml\n.env\n#package.json\n@/tsconfig.json\nprobed\n");
  const version = (await kvraft(["version"])).stdout;
  expect(await kvraft(["version"], { cwd })).toMatchObject({ stdout: version, stderr: "" });
  const probed = await kvraft(["version"], {
    binary: bytecodeBinary,
    cwd,
    env: { BUN_OPTIONS: `--preload=${cwd}/probe.js` },
  });
  expect(probed.stdout).toStartWith("probed\nkvraft ");
});

test("kvraft repl takes the configuration of a client as its argument", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const cwd = directoryWith({ "config/client.yml": `servers: [{ip: 127.0.0.1, port: ${cluster.ports[0]}}]` });
  const outcome = await kvraft(["repl", "config/client.yml"], { cwd, stdin: "put a 1\nget a\n" });
  expect(outcome).toMatchObject({ stdout: "1\n", code: 0 });
  expect(await cluster.client().get("a")).toBe("1");
  const twice = await kvraft(["repl", "config/client.yml", "-c", "other.yml"], { cwd });
  expect(twice).toMatchObject({ stderr: expect.stringContaining("repl takes one configuration"), code: 2 });
});

test.each(["BUN_INSPECT", "BUN_INSPECT_CONNECT_TO"])(
  "a server does not run under a debugger: %s",
  async (name) => {
    using editor = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
    await using cluster = new Cluster({ nodes: 1 });
    const env = { [name]: name === "BUN_INSPECT" ? "127.0.0.1:0" : `tcp://127.0.0.1:${editor.port}` };
    const outcome = await kvraft(["server", cluster.servers[0]!.configPath], { env, timeoutMs: 10_000 });
    expect(outcome).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`; unset ${name}\n`),
    });
  },
);

test("a client closes the port of the debugger, and does its work", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const [port] = freePorts(1);
  const listens = `grep -ci ':${port!.toString(16).padStart(4, "0")} 00000000:0000 0A' /proc/net/tcp; true`;
  const args = ["-e", cluster.address(0), "lock", "l", "--", "sh", "-c", listens];
  const outcome = await kvraft(args, { env: { BUN_INSPECT: `127.0.0.1:${port}` } });
  expect(outcome).toMatchObject({ code: 0, stdout: "0\n" });
});
