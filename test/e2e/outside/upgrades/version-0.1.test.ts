import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../../support/processes/binary.ts";
import { freePorts } from "../../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../../support/processes/processes.ts";
import { ServerProcess } from "../../../support/processes/server-process.ts";
import { runPrintedCommands } from "../../release-data.ts";
import { programOf } from "../release-programs.ts";

// Goal: the clusters, clients and scripts of version 0.1 find their way to this version. Method: the program of 0.1.0 runs.

afterAll(cleanUp);

async function run(command: readonly string[], stdin = "") {
  const options = { stdin: Buffer.from(stdin), env: cleanEnvironment(), stderr: "pipe" } as const;
  const child = track(Bun.spawn([...command], options));
  const [stdout, stderr, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  return { stdout, stderr, code };
}

/** Returns servers with the configuration files that `kvraft dev` of 0.1.0 writes. */
function devServers(directory: string, ports: readonly number[]): ServerProcess[] {
  const servers = ports.map((port) => ({ ip: "127.0.0.1", port }));
  return ports.map((_, me) => {
    const dataDir = join(directory, `server${me + 1}`);
    writeFileSync(`${dataDir}.yml`, `# Written by kvraft dev\n${JSON.stringify({ me, servers, dataDir })}`);
    return new ServerProcess(`${dataDir}.yml`, `${dataDir}.txt`);
  });
}

test("dev prints commands that migrate a killed cluster of 0.1, whose first server lacks writes", async () => {
  const [directory, ports] = [temporaryDirectory(), freePorts(3)];
  const old = await programOf("0.1.0");
  const servers = devServers(directory, ports);
  for (const server of servers) {
    server.binary = old;
    server.start();
  }
  const repl = [old, "-e", ports.map((port) => `127.0.0.1:${port}`).join(), "--timeout", "30s", "repl"];
  expect((await run(repl, "put a 1\nput b 1\n")).code).toBe(0);
  await servers[0]!.kill9();
  expect((await run(repl, "put a 2\ndelete b\nput c 3\n")).code).toBe(0);
  await Promise.all(servers.slice(1).map((server) => server.kill9()));

  const refusal = await kvraft(["dev", "--data-dir", directory]);
  expect(refusal.code).toBe(2);
  await runPrintedCommands(refusal.stderr, 7);
  const after = await kvraft(["dev", "--data-dir", directory], { stdin: "list\n", timeoutMs: 50_000 });
  expect([after.code, after.stdout], after.stderr).toEqual([0, "a\t2\nc\t3\n"]);
}, 90_000);

test("a script's command waits for a server that starts later, and a client of 0.1 is told to upgrade", async () => {
  const [directory, ports] = [temporaryDirectory(), freePorts(1)];
  const [server] = devServers(directory, ports) as [ServerProcess];
  const flags = ["-e", `127.0.0.1:${ports[0]}`, "--timeout", "30s"];
  const put = run([binary, ...flags, "put", "a", "1"]);
  await Bun.sleep(1000);
  server.start();
  expect(await put).toEqual({ stdout: "OK\n", stderr: "", code: 0 });

  const old = await programOf("0.1.0");
  for (const command of ["get a", "put a 2", "delete a", "member list", "status"]) {
    const { stdout, stderr, code } = await run([old, ...flags, ...command.split(" ")]);
    expect(stdout + stderr).toContain("upgrade the client");
    expect(code).not.toBe(0);
  }
  expect(await server.stop()).toBe(0);
}, 90_000);
