import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { clientEndsOf, type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { atEnd, cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { fileLines } from "../notes.ts";

// Goal: a cluster runs whose servers have names, a port of their own for the other members, and no configuration file.
// Method: three servers with all settings in their environment; a fourth joins and replaces a member; leaders are killed.

const directory = temporaryDirectory();
const names = ["alpha", "beta", "gamma", "delta"];
const ports = freePorts(names.length);
const peerPorts = freePorts(names.length);
const servers = names.map((name, at) => ({
  ...{ ip: "127.0.0.1", port: ports[at]!, peerPort: peerPorts[at]! },
  name,
}));
const endpoints = ports.map((port) => `127.0.0.1:${port}`).join(",");
const children = new Map<string, ReturnType<typeof start>>();
let client: KVClient;

function start(name: string, ...flags: string[]) {
  const at = names.indexOf(name);
  const listed = at < 3 ? servers.slice(0, 3) : [servers[at]!];
  const child = track(
    Bun.spawn([binary, "server", "--exit-with-stdin", ...flags], {
      ...{ cwd: directory, stdin: "pipe", stdout: "ignore", stderr: Bun.file(logOf(name)) },
      env: cleanEnvironment({
        KVRAFT_SERVERS: JSON.stringify(listed),
        KVRAFT_ME: String(at % 3),
        KVRAFT_LISTEN: `0.0.0.0:${ports[at]}`,
        KVRAFT_PEERLISTEN: `0.0.0.0:${peerPorts[at]}`,
        KVRAFT_SECURE: "false",
        KVRAFT_DATADIR: join(directory, name),
        KVRAFT_LIMITS_VALUEBYTES: "1KiB",
      }),
    }),
  );
  children.set(name, child);
  return child;
}

function logOf(name: string): string {
  return join(directory, `${name}.txt`);
}

const run = (...args: string[]) => kvraft(["-e", endpoints, ...args], { cwd: directory, timeoutMs: 60_000 });

async function leader(): Promise<string> {
  return await until("a leader", async () => {
    const nodes = await client.status();
    return nodes.find((node) => node.reachable && node.role === "leader")?.name;
  });
}

async function killLeader(): Promise<string> {
  const name = await leader();
  const child = children.get(name)!;
  child.kill("SIGKILL");
  await child.exited;
  return name;
}

beforeAll(async () => {
  for (const name of names.slice(0, 3)) start(name);
  client = makeKVClient(clientEndsOf(ports.map((port) => ({ host: "127.0.0.1", port }))), {
    timeoutMs: 30_000,
  });
  atEnd(() => client.close());
  await client.put("a", "1");
});

afterAll(cleanUp);

test("the cluster tells names, client addresses and peer addresses, and keeps to the limits of its environment", async () => {
  const { members } = await client.members();
  expect(members.map(({ name, address, peerAddress }) => [name, address, peerAddress])).toEqual(
    [0, 1, 2].map((at) => [names[at], `127.0.0.1:${ports[at]}`, `127.0.0.1:${peerPorts[at]}`]),
  );
  expect((await run("put", "long", "x".repeat(2000))).code).toBe(4);
  const status = await run("status");
  expect(status.stdout).toMatch(/ NAME .*\n.* alpha .*\n.* beta .*\n.* gamma /);
  await until("beta is connected to alpha", async () =>
    (await Bun.file(logOf("beta")).text()).includes(`connected to alpha at 127.0.0.1:${peerPorts[0]}`),
  );
  expect(await Bun.file(logOf("beta")).text()).toContain(
    `(beta) listens on 0.0.0.0:${ports[1]}, and is found at 127.0.0.1:${ports[1]}; for other members on ` +
      `0.0.0.0:${peerPorts[1]}, and is found at 127.0.0.1:${peerPorts[1]}`,
  );
});

test("a client at the port for members is told where to connect", async () => {
  const { code, stderr } = await kvraft(["-e", `127.0.0.1:${peerPorts[0]}`, "--timeout", "2s", "get", "a"]);
  expect(code).toBe(3);
  expect(stderr).toContain(
    `this port is for members of the cluster only; clients connect to 127.0.0.1:${ports[0]}`,
  );
});

test("a leader that is killed is followed by another one, and comes back", async () => {
  const name = await killLeader();
  await client.put("a", "2");
  expect(await leader()).not.toBe(name);
  start(name);
  await until(`${name} has caught up`, async () => {
    const { members } = await client.members();
    return members.find((member) => member.name === name)?.lag === 0;
  });
});

test("a member is replaced by name, also the leader, and nothing is lost", async () => {
  const old = await leader();
  start("delta", "--join", `127.0.0.1:${ports[names.indexOf(old)]}`);
  const replaced = await run("member", "replace", `${old}=delta`);
  expect([replaced.code, replaced.stderr]).toEqual([0, fileLines]);
  expect(replaced.stdout).toContain(`delta at 127.0.0.1:${ports[3]} is a voter now`);
  expect(replaced.stdout).toContain(`${old} at 127.0.0.1:${ports[names.indexOf(old)]} is no longer a member`);
  await children.get(old)!.exited;
  await killLeader();
  await client.put("b", "3");
  expect([await client.get("a"), await client.get("b")]).toEqual(["2", "3"]);
});

test("a variable that is nearly a setting stops a server with status 2", async () => {
  const env = { KVRAFT_SERVERS: JSON.stringify(servers), KVRAFT_ME: "0", KVRAFT_DATA_DIR: directory };
  const { code, stderr } = await kvraft(["server", "--check-config"], { env });
  expect([code, stderr]).toEqual([
    2,
    "kvraft: KVRAFT_DATA_DIR: this environment variable is no setting; did you mean KVRAFT_DATADIR?\n",
  ]);
  expect((await kvraft(["server"])).stderr).toContain(
    "a file, or KVRAFT_SERVERS and KVRAFT_ME in the environment",
  );
});
