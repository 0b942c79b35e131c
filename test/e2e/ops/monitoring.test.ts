import { afterAll, expect, test } from "bun:test";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { sampleIn } from "../../support/simulated/scrape.ts";
import { until } from "../../support/wait.ts";
import { monitoredCluster } from "../monitored-cluster.ts";

// Goal: what only real processes and sockets can show. test/cluster/server/monitor.test.ts has the rest.

afterAll(cleanUp);

test("a suspended server shows in the metrics of its peer, and afterwards in its own metrics and JSON log", async () => {
  const monitored = monitoredCluster(["--log-format", "json", "--log-level", "warn"]);
  await using cluster = monitored.cluster;
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  const scrape = async (index: number) => (await monitored.ask(index, "/metrics")).body;
  const shows = (name: string, value: string) =>
    until(`${name} ${value}`, async () =>
      new RegExp(`${name}\\S+"${cluster.address(1)}"} ${value}`).test(await scrape(0)),
    );
  await shows("peer_round_trip_seconds_count", "[1-9]");
  await shows("peer_connected", "1");
  const body = await scrape(1);
  for (const name of ["process_open_fds", "process_resident_memory_bytes", "process_cpu_seconds_total"])
    expect(sampleIn(body, name)).toBeGreaterThan(0);

  cluster.pause(1);
  // The connection stays open and only falls silent.
  await shows("peer_connected", "0");
  await Bun.sleep(1100);
  cluster.resume(1);
  expect(sampleIn(await scrape(1), 'stalled_seconds_total{part="loop"}')).toBeGreaterThan(1);
  await cluster.stop(1);
  const entries = cluster
    .logOf(1)
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(entries.filter(({ level }) => level !== "warn")).toEqual([]);
  expect(entries.some(({ message }) => /^The event loop was blocked for \d+ ms/.test(message))).toBe(true);
});

test("an error in a file that asks for JSON logs is JSON", async () => {
  const path = `${temporaryDirectory()}/server.yml`;
  await Bun.write(path, "me: 0\nservers: [{ip: 127.0.0.1, port: 1}]\nlogFormat: json\ndataDri: x\n");
  const { code, stderr } = await kvraft(["server", path]);
  expect([code, JSON.parse(stderr)]).toMatchObject([
    2,
    { level: "error", message: expect.stringContaining("dataDri") },
  ]);
});

test("a wrong flag of the log is one line in the format that was asked for", async () => {
  const env = { KVRAFT_ME: "0", KVRAFT_SERVERS: "[{ip: 127.0.0.1, port: 1}]" };
  const { code, stderr } = await kvraft(["server", "--log-format", "json", "--log-level", "loud"], { env });
  expect(code).toBe(2);
  expect(JSON.parse(stderr)).toMatchObject({
    level: "error",
    message: expect.stringMatching(/^--log-level: .*"loud"/),
  });
});
