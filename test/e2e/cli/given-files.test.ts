import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

// Goal: a command never hangs on a file that the user names, also when it is an empty pipe, an endless device or a
// directory.

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({});
  await cluster.awaitLeader();
  expect(Bun.spawnSync(["mkfifo", join(cluster.directory, "pipe")]).exitCode).toBe(0);
  mkdirSync(join(cluster.directory, "directory"));
  writeFileSync(join(cluster.directory, "file"), "a file");
}, 30_000);
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

const commands: Record<string, (path: string) => string[]> = {
  "a value": (path) => ["put", "key", `@${path}`],
  "a client's configuration": (path) => ["-c", path, "get", "key"],
  "a server's configuration": (path) => ["server", path],
  "a backup to read": (path) => ["snapshot", "inspect", path],
  "a backup to restore": (path) => ["snapshot", "restore", path, cluster.servers[0]!.configPath],
  "a backup to write": (path) => ["snapshot", "save", path],
  "a data directory": (path) => ["doctor", path],
};
const names = ["pipe", "/dev/zero", "directory", "file/", ""];

for (const [what, command] of Object.entries(commands))
  test.each(names)(`${what} that is %p ends at once with status 2`, async (name) => {
    const path =
      name.startsWith("/") || name === ""
        ? name
        : join(cluster.directory, name) + (name.endsWith("/") ? "/" : "");
    const servers =
      what === "a value" || what === "a backup to write"
        ? ["-e", cluster.endpoints, "--timeout", "200ms"]
        : [];
    const { code, stdout, stderr } = await kvraft([...servers, ...command(path)]);
    expect([code, stdout]).toEqual([2, ""]);
    expect(stderr).toMatch(/^(kvraft:|\S+Z error) /);
    expect(stderr).not.toContain("bug");
  });

test("a value is read from /dev/null, and from a named pipe whose writer comes later", async () => {
  const put = (key: string, path: string) => kvraft(["-e", cluster.endpoints, "put", key, `@${path}`]);
  const pipe = join(cluster.directory, "pipe");
  const writer = track(Bun.spawn(["sh", "-c", 'sleep 0.3; printf late > "$0"', pipe]));
  expect([(await put("piped", pipe)).stderr, (await put("empty", "/dev/null")).stderr]).toEqual(["", ""]);
  await writer.exited;
  await using client = cluster.client();
  expect([await client.get("piped"), await client.get("empty")]).toEqual(["late", ""]);
});

test("a value and a configuration are read from descriptors that the shell has opened", async () => {
  const script = `"$0" -e "$1" put key @<(printf piped) && "$0" -c <(printf "servers: [$2]") get key`;
  const servers = cluster.ports.map((port) => `{ip: 127.0.0.1, port: ${port}}`).join(", ");
  const child = Bun.spawn(["bash", "-c", script, binary, cluster.endpoints, servers], { stdout: "pipe" });
  expect(await new Response(child.stdout).text()).toBe("OK\npiped\n");
  expect(await child.exited).toBe(0);
});

test("user add --url reads a piped configuration only once", async () => {
  const script = `"$0" user add shop --url -c <(printf "servers: [$1]")`;
  const { stdout, code } = await kvraft(["-c", script, binary, cluster.endpoints], { binary: "bash" });
  expect([code, stdout]).toEqual([0, expect.stringMatching(/^kvraft:\/\/shop:/)]);
});

test("snapshot save takes the backup key of an open server's ./kvraft.yml", async () => {
  const cwd = temporaryDirectory();
  const servers = `servers: [${cluster.endpoints}]\n`;
  await Bun.write(join(cwd, "kvraft/client.yml"), servers);
  await Bun.write(join(cwd, "kvraft.yml"), `${servers}backup: {to: backups, keyFile: backup.key}\n`);
  const run = (...args) => kvraft(["snapshot", ...args], { cwd, env: { XDG_CONFIG_HOME: cwd } });
  expect((await run("keygen", "backup.key")).code).toBe(0);
  expect((await run("save", "saved")).stderr).toContain("encrypted with backup.keyFile");
  expect((await run("inspect", "saved")).code).not.toBe(0);
  expect((await run("inspect", "saved", "--backup-key", "backup.key")).code).toBe(0);
});
