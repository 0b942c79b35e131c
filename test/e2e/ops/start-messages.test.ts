// Goal: a starting server warns of what is probably a mistake, and of nothing else.
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

afterAll(cleanUp);

function configured(settings = {}) {
  const [directory, [port]] = [temporaryDirectory(), freePorts(1)];
  const path = join(directory, "kvraft.yml");
  const more = typeof settings === "function" ? settings(port) : settings;
  writeFileSync(path, JSON.stringify({ servers: [`localhost:${port}`], ...more }));
  return { directory, path, port };
}

/** Runs a server until it is ready or has failed, and returns the log. */
async function logOfStart(path, cwd, ...flags) {
  await using server = Bun.spawn([binary, "server", "--exit-with-stdin", path, ...flags], {
    cwd,
    env: cleanEnvironment(),
    stdin: "pipe",
    stderr: "pipe",
  });
  let log = "";
  const read = (async () => {
    for await (const chunk of server.stderr) log += Buffer.from(chunk);
  })();
  await until("it is ready or has ended", () => log.includes("ready:") || server.exitCode !== null);
  server.kill();
  await read;
  return log;
}

test("the log of a lone server has no warning, no election and no level", async () => {
  const { directory, path } = configured();
  for (const _ of ["first start", "restart"]) {
    const log = await logOfStart(path, directory);
    expect(log).toContain("ready:");
    expect(log.replaceAll(directory, "")).not.toMatch(/ warn |candidate|term|level/);
  }
});

test("a start from another working directory is refused if the data lies beside the configuration", async () => {
  const { directory, path } = configured();
  const [elsewhere, link] = [join(directory, "elsewhere"), join(temporaryDirectory(), "link")];
  mkdirSync(elsewhere);
  symlinkSync(directory, link);
  const problem = "another one exists beside the configuration";
  await logOfStart(path, directory);
  for (const flags of [["--check-config"], []]) {
    const { code, stderr } = await kvraft(["server", path, ...flags], { cwd: elsewhere });
    expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
    expect(stderr).toContain(`dataDir: "${directory}/data/server1"`);
  }
  const linked = join(temporaryDirectory(), "linked.yml");
  symlinkSync(path, linked);
  for (const words of [
    ["server", linked, "--check-config"],
    ["snapshot", "restore", "a.kvraft", path],
  ])
    expect(await kvraft(words, { cwd: elsewhere })).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(problem),
    });
  const module = JSON.stringify(join(import.meta.dir, "../../../src/server/embedded-server.ts"));
  const program = `await (await (await import(${module})).startKVServer("../kvraft.yml")).stop()`;
  expect(Bun.spawnSync([process.execPath, "-e", program], { cwd: elsewhere }).stderr.toString()).toContain(
    `Cannot start: the data directory "${elsewhere}/data/server1" has no data`,
  );
  expect(readdirSync(elsewhere)).toEqual([]);
  expect(await logOfStart(join(link, "kvraft.yml"), directory)).not.toContain(problem);
});

test("a server keeps the data of its working directory, and warns if other data appears beside the configuration", async () => {
  const { directory, path } = configured();
  const [elsewhere, warning] = [temporaryDirectory(), "another one exists beside the configuration"];
  for (const _ of ["first start", "restart"])
    expect(await logOfStart(path, elsewhere)).not.toContain(warning);
  await logOfStart(path, directory);
  const log = await logOfStart(path, elsewhere);
  for (const text of [warning, "ready:"]) expect(log).toContain(text);
});

test("a server that other machines can reach starts without a warning once secure is chosen", async () => {
  const listening = (more) => configured((port) => ({ listen: `0.0.0.0:${port}`, ...more }));
  const undecided = listening({});
  expect(await logOfStart(undecided.path, undecided.directory)).toContain(
    `other machines can reach 0.0.0.0:${undecided.port}, and the setting secure is missing`,
  );
  const { directory, path } = listening({ secure: false });
  const log = await logOfStart(path, directory);
  expect(log).toContain("ready:");
  expect(log).not.toContain(" warn ");
});

test("--create-key writes a key only where nothing can depend on another one", async () => {
  const secure = { secure: true, clusterKey: "cluster.key" };
  const start = ({ path, directory }, ...flags) => logOfStart(path, directory, "--create-key", ...flags);
  const alone = configured(secure);
  const key = join(alone.directory, "cluster.key");
  expect(await start(alone, "--join", "127.0.0.1:1")).toContain("leave it out");
  expect(await start(alone)).toMatch(/wrote the new cluster key.*ready:/s);
  const first = readFileSync(key, "utf8");
  expect(await start(alone)).toContain("ready:");
  expect([readFileSync(key, "utf8"), statSync(key).mode & 0o777]).toEqual([first, 0o600]);
  rmSync(key);
  expect(await start(alone)).toContain("this server has data");
  const several = configured({ ...secure, me: 0, servers: freePorts(3).map((port) => `localhost:${port}`) });
  expect(await start(several)).toContain("all servers need the same key");
  expect(await start(configured())).toContain("the setting clusterKey is missing");
});
