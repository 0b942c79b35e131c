import { afterAll, expect, test } from "bun:test";
import { cpSync, existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

// `watch --on-change` on a real server. unit/cli/change-runs.real.test.ts has its times.

afterAll(cleanUp);

/** Each run that gets past `script` notes its revision. */
function startWatch(cluster, script = "true", flags = []) {
  const command = ["sh", "-c", `${script} && echo $KVRAFT_REVISION >> runs`];
  const options = {
    cwd: cluster.directory,
    env: cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints }),
    stderr: Bun.file(join(cluster.directory, "stderr")),
  };
  const child = track(
    Bun.spawn([binary, "watch", "--prefix", "a/", ...flags, "--on-change", ...command], options),
  );
  const path = join(cluster.directory, "runs");
  const runs = () => (existsSync(path) ? readFileSync(path, "utf8").trim().split("\n").map(Number) : []);
  return {
    child,
    told: (text) => until(text, () => readFileSync(join(cluster.directory, "stderr"), "utf8").includes(text)),
    runsUpTo: (revision) => until(`a run for ${revision}`, () => runs().at(-1) === revision && runs()),
  };
}

test("a failed run is repeated, 50 keys are one run, and a compaction during an outage loses no deletion", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 30_000 });
  const first = await client.put("other", "");
  const { child, runsUpTo } = startWatch(cluster, "! mkdir failed");
  await runsUpTo(first);
  const second = await client.batch(
    Array.from({ length: 50 }, (_, at) => ({ type: "put", key: `a/${at}`, value: "" })),
  );
  await runsUpTo(second);
  child.kill("SIGSTOP");
  await cluster.kill9(0);
  cluster.restart(0);
  for (const key of ["a/1", "a/2", "other"]) await client.delete(key);
  const third = await client.compact();
  child.kill("SIGCONT");
  expect(await runsUpTo(third)).toEqual([first, second, third]);
  child.kill("SIGINT");
  expect([await child.exited, await child.stdout.text()]).toEqual([0, ""]);
  for (const [flags, code] of [
    ["--settle 1s", 2],
    ["--run-timeout 1s", 2],
    ["--run-timeout 0s --on-change true", 2],
    ["--settle 5 --on-change true", 2],
    ["--from 1 --on-change true", 2],
    ["--on-change ./missing", 127],
    [`--on-change ${cluster.directory}/runs`, 126],
  ])
    expect((await cluster.cli(["watch", ...flags.split(" ")])).code).toBe(code);
});

test("neither a process that the command leaves behind nor a restart of the server changes the runs", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 30_000 });
  const { child, runsUpTo } = startWatch(cluster, "{ while kill -0 $PPID; do sleep 0.2; done & }");
  const earlier = await runsUpTo(await client.put("a/1", "1"));
  await cluster.kill9(0);
  cluster.restart(0);
  const revision = await client.put("a/1", "2");
  expect(await runsUpTo(revision)).toEqual([...earlier, revision]);
  child.kill();
});

test("the command runs when its server was set back and has passed the old revision, but not after a mere restart", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 30_000 });
  const [data, copy] = [cluster.dataDir(0), join(cluster.directory, "copy")];
  const first = await client.put("a/1", "old");
  const { child, runsUpTo, told } = startWatch(cluster, "true", ["--type", "put"]);
  await runsUpTo(first);
  await client.delete("a/1");
  const second = await client.put("a/2", "old");
  await runsUpTo(second);
  await cluster.stop(0);
  cpSync(data, copy, { recursive: true });
  cluster.restart(0);
  await told("the watch goes on");
  const lost = await client.put("a/2", "lost");
  await runsUpTo(lost);
  child.kill("SIGSTOP");
  await cluster.stop(0);
  rmSync(data, { recursive: true });
  renameSync(copy, data);
  cluster.restart(0);
  const writer = cluster.client({ timeoutMs: 30_000 });
  await writer.put("a/2", "other");
  const passed = await writer.put("b", "");
  child.kill("SIGCONT");
  expect(await runsUpTo(passed)).toEqual([first, second, lost, passed]);
  child.kill();
});

test("the command and a cache follow a server that was set back to an earlier revision", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 30_000 });
  const [data, copy] = [cluster.dataDir(0), join(cluster.directory, "copy")];
  const old = await client.put("a/1", "old");
  await cluster.stop(0);
  cpSync(data, copy, { recursive: true });
  cluster.restart(0);
  const { runsUpTo } = startWatch(cluster);
  await runsUpTo(await client.put("a/1", "new"));
  const cache = await client.cache({ prefix: "a/" });
  await cluster.stop(0);
  rmSync(data, { recursive: true });
  renameSync(copy, data);
  cluster.restart(0);
  await runsUpTo(old);
  await until("the cache is set back", () => cache.revision === old);
  expect(cache.get("a/1")).toBe("old");
});

test("--wait outlasts servers that start later, and --run-timeout ends a hung run with its processes", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const revision = await cluster.client({ timeoutMs: 30_000 }).put("a/1", "1");
  await cluster.stop(0);
  // The first run ends with status 0 at SIGTERM, and leaves a process that ignores it.
  const hang = "trap 'exit 0' TERM; (trap '' TERM; exec sleep 600) & echo $! > hung; wait";
  const script = `if [ -e hung ]; then ! grep -qs ') S' /proc/$(cat hung)/stat || echo 0 >> runs; else ${hang}; fi`;
  const flags = ["--wait", "--timeout", "300ms", "--run-timeout", "2s"];
  const { child, told, runsUpTo } = startWatch(cluster, script, flags);
  await told("the watch waits for a server");
  cluster.restart(0);
  expect(await runsUpTo(revision)).toEqual([revision]);
  await told("stopped by --run-timeout");
  child.kill();
});

test("a directory without --prefix and flags that the command does not get give a warning", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  await cluster.stop(0);
  const warningsOf = async (line, env = {}) => {
    const { stderr, code } = await kvraft(
      ["watch", "--timeout", "100ms", "-e", cluster.endpoints, ...line.split(" ")],
      { env },
    );
    expect(code).toBe(3);
    return stderr.match(/warning: .*/g) ?? [];
  };
  expect(await warningsOf("a/ --on-change true")).toEqual([
    expect.stringContaining("--prefix"),
    expect.stringContaining("KVRAFT_ENDPOINTS"),
  ]);
  expect(await warningsOf("a --on-change true", { KVRAFT_ENDPOINTS: cluster.endpoints })).toEqual([]);
});
