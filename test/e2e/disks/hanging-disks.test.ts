import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { Cluster, type ClusterOptions, steadyTimings } from "../../support/processes/cluster.ts";
import { freePorts, isPortFree } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { sampleIn } from "../../support/simulated/scrape.ts";
import { hangMs, until } from "../../support/wait.ts";
import { smallLimits } from "../small-limits.ts";

// Goal: clients are served while the disk of one server hangs, for its log or for its store. Method: the
// binary runs with syncs that the test can block (injection/faults.ts), under a load that fills the store.

afterAll(cleanUp);

/** A cluster whose disks hang when the test asks for it. */
class HangingCluster {
  static async start(options: ClusterOptions = {}): Promise<HangingCluster> {
    const cluster = new Cluster({ limits: smallLimits, ...options });
    const httpPorts = freePorts(3);
    for (const [index, server] of cluster.servers.entries()) {
      mkdirSync(directoryOf(cluster, index));
      server.environment = {
        KVRAFT_TEST_HANGS: directoryOf(cluster, index),
        KVRAFT_HTTP_LISTEN: `127.0.0.1:${httpPorts[index]}`,
      };
      server.start();
    }
    await cluster.awaitLeader();
    await cluster.awaitEqual();
    return new HangingCluster(cluster);
  }

  readonly cluster: Cluster;

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  /** Returns the body of the answer to an HTTP request. */
  async ask(index: number, path: string): Promise<string> {
    return (
      await fetch(`http://${this.cluster.servers[index]!.environment["KVRAFT_HTTP_LISTEN"]}${path}`)
    ).text();
  }

  hang(index: number, what: "store" | "log" | "names"): void {
    writeFileSync(join(directoryOf(this.cluster, index), what), "");
  }

  heal(index: number): void {
    for (const what of ["store", "log", "names"])
      rmSync(join(directoryOf(this.cluster, index), what), { force: true });
  }
}

function directoryOf(cluster: Cluster, index: number): string {
  return join(cluster.directory, `hangs${index + 1}`);
}

/** Starts writers of large values. `progress` waits until each has completed a write that began after the call. */
function load(cluster: Cluster): { progress: () => Promise<unknown>; stop: () => Promise<void> } {
  const value = "v".repeat(16 * 1024);
  let isStopping = false;
  const counts = [0, 0, 0, 0];
  const writers = counts.map(async (_, writer) => {
    const client = cluster.client({ timeoutMs: hangMs });
    for (; !isStopping; counts[writer]++) {
      await client.put(`w${writer}/${counts[writer] % 20}`, value);
      // With this pause, the writers still fill several memtables in a second.
      await Bun.sleep(50);
    }
  });
  return {
    progress: () => {
      const before = [...counts];
      return until("new writes of each writer", () => counts.every((count, at) => count > before[at] + 1));
    },
    stop: async () => {
      isStopping = true;
      await Promise.all(writers);
    },
  };
}

/** Makes the leader's disk hang until another node leads and serves all clients. */
async function hangLeader(hanging: HangingCluster, what: "store" | "log" | "names"): Promise<void> {
  const { cluster } = hanging;
  const writes = load(cluster);
  await writes.progress();
  // On a busy machine, the start of the load may cause an election.
  const leader = await cluster.awaitLeader();
  const before = cluster.logOf(leader).length;
  hanging.hang(leader, what);
  const said = () => cluster.logOf(leader).slice(before);
  // The leader notices a hanging store only when the memory of the store is full. On a busy machine, it may have lost
  // the leadership before.
  const isMissed = () =>
    what === "log" || said().includes("this node does not lead until the store works again");
  await until("another leader", () => said().includes("leader→follower") && isMissed(), 20_000, said);
  await writes.progress();
  hanging.heal(leader);
  await writes.stop();
}

test("a leader whose store hangs in a sync or a rename transfers its leadership, and follows later", async () => {
  const hanging = await HangingCluster.start();
  await using cluster = hanging.cluster;
  for (const what of ["store", "names"] as const) {
    await hangLeader(hanging, what);
    await cluster.awaitEqual();
  }
  // The first node may be the leader again, so the test asks for the present one.
  const other = ((await cluster.awaitLeader()) + 1) % 3;
  await until("the transfer back", async () => {
    const { code } = await cluster.cli(["leader", "transfer", cluster.address(other)]);
    return code === 0;
  });
});

test("a leader whose log hangs steps down, and follows later", async () => {
  const hanging = await HangingCluster.start();
  await using cluster = hanging.cluster;
  await hangLeader(hanging, "log");
  await cluster.awaitEqual();
});

test("a follower whose log or store hangs delays no client, and stops when it is asked to", async () => {
  const hanging = await HangingCluster.start({ timings: steadyTimings });
  await using cluster = hanging.cluster;
  const leader = await cluster.awaitLeader();
  const [one, two] = [(leader + 1) % 3, (leader + 2) % 3] as [number, number];
  const writes = load(cluster);
  hanging.hang(one, "log");
  await Bun.sleep(3_000);
  await writes.progress();
  hanging.heal(one);
  hanging.hang(two, "store");
  await until("a store that hangs", () => cluster.logOf(two).includes("The store has done nothing"));
  await until("the stall in the status", async () =>
    /The store has done nothing for \d+ ms/.test(String((await cluster.status())[two]!.problems)),
  );
  expect(await hanging.ask(two, "/readyz")).toMatch(/The store has done nothing for \d+ ms/);
  expect(sampleIn(await hanging.ask(two, "/metrics"), 'stall_seconds{part="store"}')).toBeGreaterThanOrEqual(
    1,
  );
  await writes.progress();
  await writes.stop();
  cluster.servers[two]!.signal("SIGTERM");
  expect(await cluster.servers[two]!.ended(20_000)).toBe(1);
  expect(cluster.logOf(two)).toContain("the disk has done nothing for 5 s; check the disk");
  hanging.heal(two);
  cluster.restart(two);
  await cluster.awaitEqual();
});

test("a leader that stops closes all connections before its last flush, so that no client waits for its disk", async () => {
  const hanging = await HangingCluster.start({ timings: steadyTimings });
  await using cluster = hanging.cluster;
  await cluster.client().put("unflushed", "value");
  const leader = await cluster.awaitLeader();
  const server = cluster.servers[leader]!;
  const httpPort = Number(server.environment["KVRAFT_HTTP_LISTEN"]!.split(":")[1]);
  const ports = [cluster.ports[leader]!, httpPort];
  const sockets = ports.map((port) => connect(port, "127.0.0.1").on("error", () => {}));
  await Promise.all(sockets.map((socket) => once(socket.resume(), "connect")));
  hanging.hang(leader, "store");
  server.signal("SIGTERM");
  await until("a flush that hangs", () => existsSync(join(directoryOf(cluster, leader), "store-held")));
  expect(ports.map(isPortFree)).toEqual([true, true]);
  await until("closed connections", () => sockets.every((socket) => socket.destroyed));
  hanging.heal(leader);
  // Status 0 shows that the flush was still waiting. The server gives up after 5 s, with status 1.
  expect(await server.ended()).toBe(0);
  expect(await cluster.client().get("unflushed")).toBe("value");
});

test("a flush that continues after its directory was replaced changes nothing in the new directory", async () => {
  const hanging = await HangingCluster.start();
  await using cluster = hanging.cluster;
  await cluster.client().put("early", "value");
  await cluster.awaitEqual();
  expect(await cluster.stop(1)).toBe(0);
  await cluster.client().put("late", "value");
  await cluster.awaitEqual(20_000, [0, 2]);
  hanging.hang(0, "store");
  cluster.servers[0]!.signal("SIGTERM");
  await until("a flush that hangs", () => existsSync(join(directoryOf(cluster, 0), "store-held")));
  renameSync(cluster.dataDir(0), join(cluster.directory, "moved"));
  renameSync(cluster.dataDir(1), cluster.dataDir(0));
  const store = join(cluster.dataDir(0), "store");
  const content = () => readdirSync(store).map((name) => [name, Bun.hash(readFileSync(join(store, name)))]);
  const before = content();
  hanging.heal(0);
  const status = await cluster.servers[0]!.ended();
  expect(content()).toEqual(before);
  expect(status).toBe(1);
  expect(cluster.logOf(0)).toContain("was removed, moved or replaced while the store was open");
});

test("a server that gets no thread for its store stops, tells how to correct it, and loses no write", async () => {
  await using cluster = new Cluster({ nodes: 1, limits: smallLimits });
  const [server] = cluster.servers;
  const path = join(cluster.directory, "no-threads");
  server!.environment = { KVRAFT_TEST_NO_THREADS: path };
  server!.start();
  await cluster.awaitLeader();
  writeFileSync(path, "");
  const client = cluster.client({ timeoutMs: 10_000 });
  let acknowledged = 0;
  let isOver = false;
  const writing = (async () => {
    for (; !isOver; acknowledged++) await client.put(`k${acknowledged}`, "v".repeat(16 * 1024));
  })();
  expect(await server!.ended(20_000)).toBe(1);
  expect(cluster.logOf(0)).toContain("Cannot start a thread for the store: Failed to spawn worker thread");
  expect(cluster.logOf(0)).toContain("ulimit -u");
  expect(acknowledged).toBeGreaterThan(5);
  isOver = true;
  const last = acknowledged - 1;
  rmSync(path);
  server!.start();
  await writing;
  expect((await client.get(`k${last}`))?.length).toBe(16 * 1024);
});
