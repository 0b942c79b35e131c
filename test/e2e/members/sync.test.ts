import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { TestCa } from "../../support/certificates.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import { isThorough } from "../../support/repetitions.ts";
import { hangMs, until } from "../../support/wait.ts";

// Goal: `member sync` changes the size of a cluster with TLS and authentication, and never gives a voter's server away.
// Method: three servers with the chart's settings. Each test begins where the one before it has ended.

afterAll(cleanUp);

const cwd = temporaryDirectory();
const [port, peerPort] = freePorts(2);
const hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
const addresses = hosts.map((host) => `${host}:${port}`);
const servers = hosts.map((_, at) => new ServerProcess(`${cwd}/${at}.yml`, `${cwd}/${at}.log`));
const root = { KVRAFT_USER: "root", KVRAFT_PASSWORD: "long and secret" };
const patiently = "--timeout=50s";
let tls;

const cli = (words: string, env = root, stdin = "") =>
  kvraft(
    [...(words.includes(" -e ") ? [] : ["-e", addresses.join()]), "--cacert", tls.ca, ...words.split(" ")],
    { cwd, env, stdin },
  );
const sync = (count: number, flags = patiently, env = root) =>
  cli(`member sync ${addresses.slice(0, count).join(" ")} --within=127.0.0.?:${port} --yes ${flags}`, env);
const logs = () => servers.map(({ log }) => log.slice(-1500)).join("\n--\n");
const hasSetAside = (at: number) => existsSync(`${cwd}/data${at}/set-aside/identity`);

function start(at: number, count = 3, rejoin = true): void {
  const config = {
    me: at,
    servers: hosts.slice(0, count).map((ip) => ({ ip, port, peerPort })),
    dataDir: `${cwd}/data${at}`,
    tls: { cert: tls.cert, key: tls.key },
    peerTls: tls,
    rejoin,
    bcryptCost: 4,
    membership: { whenRemoved: "wait" },
  };
  writeFileSync(servers[at].configPath, JSON.stringify(config));
  servers[at].start();
}

function untilVoters(count: number) {
  const areVoters = async () => {
    const { stdout } = await cli(`member list -o json ${patiently}`);
    const roles = JSON.parse(stdout || "{}").members?.map(({ role }) => role);
    return roles?.join() === Array(count).fill("voter").join() || Bun.sleep(250);
  };
  return until(`${count} voters`, areVoters, hangMs, logs);
}

function untilWaiting(at: number, times: number) {
  const isWaiting = () => servers[at].log.split("and its files stay").length > times;
  return until(`server ${at} waits`, isWaiting, hangMs, logs);
}

beforeAll(async () => {
  tls = await (await TestCa.make(temporaryDirectory())).server(hosts);
});

test("it passes if nobody answers, unless a surplus server may be a voter", async () => {
  expect(await sync(3, "--timeout=1ms")).toMatchObject({
    code: 0,
    stdout: "nothing was changed\n",
    stderr: expect.stringContaining("warning: the members are not synced: no member answers"),
  });
  expect(await sync(2, "--timeout=1ms")).toMatchObject({
    code: 3,
    stderr: expect.stringContaining(`${addresses[2]} may be a voter`),
  });
});

test("with --optional-credentials, a missing password file blocks only a removal", async () => {
  const env = { KVRAFT_USER: "root", KVRAFT_PASSWORD_FILE: "absent" };
  expect(await sync(3, patiently, env)).toMatchObject({ code: 2 });
  expect(await sync(3, "--optional-credentials", env)).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("does not exist"),
  });
  expect(await sync(2, "--optional-credentials", env)).toMatchObject({ code: 2 });
});

test("it needs --yes in a script, and addresses", async () => {
  expect(await cli(`member sync ${addresses[0]}`)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("--yes"),
  });
  expect(await cli("member sync db1 --yes")).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("host:port"),
  });
});

test("empty servers claim what it reserves, with and without rejoin", async () => {
  start(0, 1);
  await until("the server listens", () => servers[0].log.includes("listens on"), hangMs, logs);
  const unformed = await cli(`member sync ${addresses[0]} --yes -e ${addresses[0]} ${patiently}`);
  expect(unformed).toMatchObject({ code: 0, stderr: expect.stringContaining("the servers have no cluster") });
  for (const words of ["form", "user add root", "user grant root admin", "auth enable", "put kept 1"])
    expect(await cli(`${words} ${patiently}`, root, root.KVRAFT_PASSWORD)).toMatchObject({ code: 0 });

  expect(JSON.parse((await sync(3, `--dry-run -o json ${patiently}`)).stdout)).toEqual({
    removed: [],
    reserved: hosts
      .slice(1)
      .map((host) => ({ address: `${host}:${port}`, peerAddress: `${host}:${peerPort}` })),
    dryRun: true,
  });
  const reserved = addresses.slice(1).map((address) => `reserved a voter for ${address}\n`);
  expect(await sync(3)).toMatchObject({ code: 0, stdout: reserved.join("") });
  expect(await sync(3)).toMatchObject({ code: 0, stdout: "nothing was changed\n", stderr: "" });
  start(1);
  start(2, 3, false);
  await untilVoters(3);
});

test("without a login it passes only if the size stays, and without --within it removes nobody", async () => {
  expect(await sync(3, patiently, {})).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("refuse the login"),
  });
  expect(await sync(2, patiently, {})).toMatchObject({ code: 4 });
  expect(await cli(`member sync ${addresses[0]} --yes ${patiently}`)).toMatchObject({
    code: 0,
    stdout: "nothing was changed\n",
    stderr: expect.stringContaining(`${addresses[1]} stays`),
  });
});

test("a refused TLS connection is no silence, unless the credentials are optional", async () => {
  const words = ["member", "sync", addresses[0], "--within=*", "--yes", "-e", addresses[0], patiently];
  expect(await kvraft(words, { cwd })).toMatchObject({ code: 2, stderr: expect.stringContaining("TLS") });
  expect(await kvraft([...words, "--optional-credentials"], { cwd })).toMatchObject({ code: 0 });
});

test("removed servers wait, also one that was down, and return when their addresses are reserved", async () => {
  await servers[2].kill9();
  const removal = await sync(1);
  expect([removal.code, removal.stdout.match(/^removed \S+/gm).sort()]).toEqual([
    0,
    addresses.slice(1).map((address) => `removed ${address}`),
  ]);
  start(2, 3, false);
  for (const at of [1, 2]) await untilWaiting(at, 1);
  expect([1, 2].map(hasSetAside)).toEqual([false, false]);
  expect(await sync(3)).toMatchObject({ code: 0 });
  await untilVoters(3);
  expect([1, 2].map(hasSetAside)).toEqual([true, true]);
  expect(await cli(`get kept ${patiently}`)).toMatchObject({ code: 0, stdout: expect.stringMatching(/^1/) });
});

test.skipIf(!isThorough)("a directory whose member a rejoin has replaced still rejoins", async () => {
  const idAt = async () => {
    const { members } = JSON.parse((await cli(`member list -o json ${patiently}`)).stdout);
    return members.findLast(({ address }) => address === addresses[1]).nodeId;
  };
  for (const change of ["mv data1 old1", "rm -r data1 && mv old1 data1"]) {
    const before = await idAt();
    await servers[1].stop();
    await $`sh -c ${change}`.cwd(cwd);
    start(1);
    await until("a new member", async () => (await idAt()) !== before, hangMs, logs);
    await untilVoters(3);
  }
});

test.skipIf(!isThorough)("without a quorum, only a removal fails", async () => {
  for (const at of [1, 2]) await servers[at].kill9();
  const hasNoLeader = async () =>
    JSON.parse((await cli("member list -o json")).stdout || "{}").leader === null;
  await until("no leader", hasNoLeader, hangMs, logs);
  expect(await sync(3, "--timeout=10s")).toMatchObject({
    code: 0,
    stdout: "nothing was changed\n",
    stderr: "",
  });
  expect(await sync(1, "--timeout=10s")).toMatchObject({ code: 3 });
  // The list of the survivor may lack a voter that was added while it was down.
  expect(await sync(3, `--timeout=10s -e ${addresses.join()},127.0.0.4:${port}`)).toMatchObject({ code: 3 });
  expect(await sync(3, `127.0.0.4:${port} --timeout=10s`)).toMatchObject({
    code: 0,
    stderr: expect.stringContaining(`no member was reserved for 127.0.0.4:${port}`),
  });
  start(1);
  start(2, 3, false);
  await untilVoters(3);
});

test("the reservation of another cluster sets no data aside", async () => {
  const waited = [1, 2].map((at) => servers[at].log.split("and its files stay").length);
  expect(await sync(1)).toMatchObject({ code: 0 });
  for (const at of [1, 2]) await untilWaiting(at, waited[at - 1]);
  const identity = readFileSync(`${cwd}/data1/identity`, "utf8");
  for (const at of [0, 2]) {
    expect(await servers[at].stop()).toBe(0);
    rmSync(`${cwd}/data${at}`, { recursive: true });
  }
  start(0, 1, false);
  await untilVoters(1);
  expect(await sync(3)).toMatchObject({ code: 0 });
  // While the empty server claims its member and is promoted, the waiting one asks several times.
  start(2);
  await untilVoters(2);
  await Bun.sleep(1500);
  expect(readFileSync(`${cwd}/data1/identity`, "utf8")).toBe(identity);
  expect((await cli(`member list ${patiently}`)).stdout).toMatch(/127\.0\.0\.2:\d+ +reserved/);
});
