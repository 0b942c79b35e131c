import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { kvraft, type Outcome } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

// Goal: a client that can reach only one follower can do everything. Method: a preload file changes the connections of
// the command to all other servers. They go to a port where nothing listens, or to a port that accepts connections and
// never answers.

afterAll(cleanUp);

async function followerOf(cluster: Cluster): Promise<number> {
  const { leader } = await cluster.client().members();
  return cluster.ports.findIndex((port) => !leader.endsWith(`:${port}`));
}

/** Runs commands that can connect only to server `index`. All their other connections go to the port `elsewhere`. */
function through(
  cluster: Cluster,
  index: number,
  elsewhere: number,
): (...args: string[]) => Promise<Outcome> {
  const routes = join(cluster.directory, `routes-${elsewhere}.json`);
  const others = cluster.ports.filter((_, at) => at !== index);
  writeFileSync(routes, JSON.stringify(Object.fromEntries(others.map((port) => [port, elsewhere]))));
  const env = {
    KVRAFT_TEST_ROUTES: routes,
  };
  return (...args) => kvraft(["-e", cluster.address(index), ...args], { env, cwd: cluster.directory });
}

test("a client that reaches only a follower writes, reads, backs up, and changes members and leader", async () => {
  await using cluster = await Cluster.start();
  const silent = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  try {
    for (const elsewhere of [1, silent.port]) {
      const run = through(cluster, await followerOf(cluster), elsewhere);
      expect(await run("put", "a", `by ${elsewhere}`)).toMatchObject({ stdout: "OK\n", code: 0 });
      expect(await run("get", "a")).toMatchObject({ stdout: `by ${elsewhere}\n`, code: 0 });
      expect(await run("get", "missing")).toMatchObject({ stdout: "", code: 1 });
      expect(await run("delete", "a", "missing")).toMatchObject({ stdout: "1\n", code: 0 });
      expect((await run("member", "list")).stdout.match(/voter/g)).toHaveLength(3);
      expect(await run("snapshot", "save", `backup-${elsewhere}`)).toMatchObject({ code: 0 });
      expect(await run("leader", "transfer")).toMatchObject({ code: 0 });
    }
  } finally {
    silent.stop(true);
  }
});

test("without a majority, a stale read from a follower shows its age, and a linearizable read ends with status 3", async () => {
  await using cluster = await Cluster.start();
  const follower = await followerOf(cluster);
  await cluster.client().put("a", "1");
  const run = through(cluster, follower, 1);
  expect(await run("get", "a")).toMatchObject({ stdout: "1\n", code: 0 });
  // The follower may not have applied the put yet, and knows the age of its data only after a heartbeat.
  await until("the follower has the value and its age", async () => {
    const { stdout } = await run("get", "--stale=10s", "a");
    return stdout === "1\n";
  });
  for (const index of cluster.ports.keys()) if (index !== follower) await cluster.kill9(index);
  expect(await run("--timeout", "2s", "get", "a")).toMatchObject({ stdout: "", code: 3 });
  const stale = await run("get", "--stale", "a");
  expect(stale).toMatchObject({ stdout: "1\n", code: 0 });
  expect(stale.stderr).toMatch(/^this answer is at most \d+ ms old\n$/);
  expect(await run("get", "--stale=100ms", "a")).toMatchObject({ stdout: "", code: 1 });
});
