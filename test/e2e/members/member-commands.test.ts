import { afterAll, beforeAll, expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import { hangMs, until } from "../../support/wait.ts";
import { fileLines } from "../notes.ts";

// Servers join, become voters, replace others, and leave, with the commands of an operator.

const keys = Array.from({ length: 200 }, (_, at) => `key ${at}`);
const value = "v".repeat(1000);
let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start({ limits: { memtableBytes: "256KiB" }, timings: steadyTimings });
  const client = cluster.client();
  await Promise.all(keys.map((key) => client.put(key, value)));
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

interface Member {
  readonly nodeId: string;
  readonly address: string;
  readonly role: string;
  readonly lag?: number;
}

async function members(): Promise<Member[]> {
  const { stdout, code } = await cluster.cli(["member", "list", "-o", "json"]);
  expect(code).toBe(0);
  return JSON.parse(stdout).members;
}

/** Starts a server that joins the cluster through server `via`. Returns its address. */
function startJoining(via = 0): { address: string; server: ServerProcess } {
  const directory = temporaryDirectory();
  const [port] = freePorts(1) as [number];
  const config = { me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir: join(directory, "data") };
  writeFileSync(join(directory, "server.yml"), JSON.stringify(config));
  const wrapper = ["sh", "-c", `exec "$@" --join ${cluster.address(via)}`, "sh"];
  const server = new ServerProcess(join(directory, "server.yml"), join(directory, "server.txt"), wrapper);
  server.start();
  return { address: `127.0.0.1:${port}`, server };
}

test("member list shows three voters", async () => {
  const { stdout, stderr, code } = await cluster.cli(["member", "list"]);
  expect({ stderr, code }).toEqual({ stderr: "", code: 0 });
  const [header, ...rows] = stdout.trimEnd().split("\n");
  expect(header).toMatch(/^ID +ADDRESS +ROLE +MATCH +LAG +VERSION$/);
  expect(rows.map((row) => row.split(/ +/).slice(1, 3).join(" "))).toEqual(
    [0, 1, 2].map((index) => `${cluster.address(index)} voter`),
  );
});

test("leader transfer makes the named server the leader", async () => {
  const to = ((await cluster.awaitLeader()) + 1) % 3;
  const wins = cluster.winsOf(to);
  const { stdout, code } = await cluster.cli(["leader", "transfer", cluster.address(to)]);
  expect({ stdout, code }).toEqual({ stdout: `${cluster.address(to)}\n`, code: 0 });
  await until("its election", () => cluster.winsOf(to) > wins);
});

test("a server joins as a learner, becomes a voter, and is removed; each command may be run again", async () => {
  const { address, server } = startJoining();
  const added = await cluster.cli(["member", "add", address], { timeoutMs: 60_000 });
  expect(added).toMatchObject({ code: 0, stderr: fileLines });
  const id = (await members()).find((member) => member.address === address)!.nodeId;
  expect(added.stdout).toBe(`${address} is a voter now (${id})\n`);
  expect(await cluster.cli(["member", "add", address])).toMatchObject({
    code: 0,
    stdout: "",
    stderr: `kvraft: ${address} is a voter already (${id})\n`,
  });
  expect((await members()).map(({ role }) => role)).toEqual(["voter", "voter", "voter", "voter"]);
  const removed = await cluster.cli(["member", "remove", id]);
  expect(removed).toMatchObject({ code: 0, stdout: `${address} is no longer a member (${id})\n` });
  expect((await cluster.cli(["member", "remove", id])).code).toBe(0);
  await until(
    "the end of the removed server",
    () => !server.isRunning,
    20_000,
    () => server.log,
  );
});

test("a server that was first started without --join refuses the flag later, and joins with an empty directory", async () => {
  const directory = temporaryDirectory();
  const [port] = freePorts(1) as [number];
  const dataDir = join(directory, "data");
  const address = `127.0.0.1:${port}`;
  writeFileSync(
    join(directory, "server.yml"),
    JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir }),
  );
  const server = new ServerProcess(join(directory, "server.yml"), join(directory, "server.txt"));
  const says = (text: string) =>
    until(
      text,
      () => server.log.includes(text),
      hangMs,
      () => server.log,
    );
  server.start();
  await says("is formed");
  await server.stop();
  const join0 = ["--join", cluster.address(0)];
  server.start(join0);
  await says(`--join does nothing: "${dataDir}" belongs to a server that helped to form cluster`);
  await server.stop();
  rmSync(dataDir, { recursive: true });
  server.start(join0);
  expect(await cluster.cli(["member", "add", address], { timeoutMs: 60_000 })).toMatchObject({ code: 0 });
  expect((await cluster.cli(["member", "remove", address])).code).toBe(0);
});

test("member replace puts a new server in the place of a dead one, in one change, and nothing is lost", async () => {
  const old = ((await cluster.awaitLeader()) + 1) % 3;
  await cluster.kill9(old);
  const { address, server } = startJoining((old + 1) % 3);
  const replaced = await cluster.cli(["member", "replace", `${cluster.address(old)}=${address}`], {
    timeoutMs: 60_000,
  });
  expect(replaced).toMatchObject({ code: 0, stderr: fileLines });
  expect((await members()).map((member) => member.address)).not.toContain(cluster.address(old));
  // With a third server down, the cluster needs the new server for a majority.
  const third = [0, 1, 2].find((index) => index !== old)!;
  await cluster.kill9(third);
  const client = cluster.client({ timeoutMs: 20_000 });
  expect(await Promise.all(keys.map((key) => client.get(key)))).toEqual(keys.map(() => value));
  await client.put("after", "1");
  cluster.restart(third);
  expect(server.isRunning).toBe(true);
});

/** Runs a command that must be refused with these words. The members must stay the same. */
async function expectRefused(args: readonly string[], ...words: string[]): Promise<void> {
  const client = cluster.client();
  const shape = async () =>
    (await client.members()).members.map(({ nodeId, address, role }) => `${nodeId} ${address} ${role}`);
  const before = await shape();
  const { code, stdout, stderr } = await cluster.cli(args);
  expect({ args, code, stdout }).toEqual({ args, code: 2, stdout: "" });
  for (const word of words) expect(stderr).toContain(word);
  expect(await shape()).toEqual(before);
  await client.close();
}

test("a member command that is mistyped or in the wrong order changes nothing, and a repeated one succeeds", async () => {
  const [one, two, three] = (await members()) as [Member, Member, Member];
  const via = [0, 1, 2].find((index) =>
    [one, two, three].some((member) => member.address === cluster.address(index)),
  );
  const { address, server } = startJoining(via);
  const learner = await until("the learner", async () =>
    (await members()).find((member) => member.address === address),
  );
  // NEW is a voter, so three voters would become two.
  await expectRefused(["member", "replace", `${three.address}=${two.address}`], "is a voter already");
  await expectRefused(["member", "replace", `${three.nodeId}=${two.nodeId}`], "one voter fewer");
  // OLD is mistyped, so three voters would become four.
  await expectRefused(
    ["member", "replace", `127.0.0.1:9=${address}`],
    "has no member with this id, address or name",
  );
  await expectRefused(["member", "replace", `${address}=${address}`], "OLD and NEW are the same node");
  await expectRefused(["member", "replace", `${one.nodeId}=${one.address}`], "OLD and NEW are the same node");
  await expectRefused(["member", "replace", `${address}=${one.address}`], "is a learner");
  await expectRefused(
    ["member", "replace", `${one.address}=${address}`, `${two.address}=${address}`],
    "is named twice",
  );
  // Half an id with a letter in it could be a name.
  const half = one.nodeId.slice(0, 8);
  await expectRefused(
    ["member", "replace", `${half}=${address}`],
    /^\d+$/.test(half) ? "16 hexadecimal digits" : "has no member with this id",
  );
  await expectRefused(["member", "promote", "127.0.0.1:9"], "it is not a member");
  await expectRefused(
    ["member", "remove", one.address, "127.0.0.1:9"],
    "has no member with this id, address or name",
  );
  await expectRefused(
    ["member", "remove", ...(await members()).map(({ nodeId }) => nodeId)],
    "Cannot remove all voters",
  );
  await expectRefused(["leader", "transfer", "127.0.0.1:9"], "it is not a member");
  await expectRefused(["leader", "transfer", address], "is a learner, and only a voter can lead");

  const pair = `${three.address}=${address}`;
  const replaced = await cluster.cli(["member", "replace", pair], { timeoutMs: 60_000 });
  expect(replaced).toMatchObject({ code: 0, stderr: fileLines });
  expect(replaced.stdout).toBe(
    `${address} is a voter now (${learner.nodeId})\n${three.address} is no longer a member (${three.nodeId})\n`,
  );
  // The same command runs again, with addresses and with ids.
  for (const again of [pair, `${three.nodeId}=${learner.nodeId}`])
    expect(await cluster.cli(["member", "replace", again])).toMatchObject({
      code: 0,
      stdout: "",
      stderr: expect.stringContaining(`${three.address} was removed already (${three.nodeId})`),
    });
  await expectRefused(
    ["member", "replace", `${one.address}=${three.address}`],
    "was removed from the cluster",
  );
  await expectRefused(["member", "add", three.address], "was removed from the cluster");
  expect((await cluster.cli(["member", "remove", three.address])).code).toBe(0);
  expect((await members()).filter(({ role }) => role === "voter").length).toBe(3);
  expect(server.isRunning).toBe(true);
});
