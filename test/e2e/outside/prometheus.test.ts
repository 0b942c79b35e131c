import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { installDebianPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { linkAsEtcd, planMembers } from "../etcd/as-etcd.ts";
import { failureOf, GrpcClient } from "../etcd/clients.ts";
import { background, goProgram } from "./programs.ts";

// Goal: the same incidents move the same metrics in etcd and in kvraft. Method: one real Prometheus scrapes three members
// of each. An incident's queries must find nothing before it, and something in both clusters during it.

const names = [
  ...["wal_fsync", "backend_commit"].map((name) => `etcd_disk_${name}_duration_seconds_bucket`),
  ...["in", "in_use_in"].map((name) => `etcd_mvcc_db_total_size_${name}_bytes`),
  ...["client_grpc", "peer"].flatMap((side) =>
    ["sent", "received"].map((way) => `etcd_network_${side}_${way}_bytes_total`),
  ),
  ...["round_trip_time_seconds_bucket", "sent_failures_total"].map((name) => `etcd_network_peer_${name}`),
  ...["has_leader", "leader_changes_seen_total", "quota_backend_bytes"].map((name) => `etcd_server_${name}`),
  ...["failed_total", "applied_total", "committed_total", "pending"].map(
    (name) => `etcd_server_proposals_${name}`,
  ),
  ...["handled_total", "started_total", "handling_seconds_bucket"].map((name) => `grpc_server_${name}`),
  "process_resident_memory_bytes",
];
const quotaBytes = 16 * 2 ** 20;

let prometheusUrl: string;
let sides: Awaited<ReturnType<typeof startSide>>[] = [];

async function startSide(job: string, program: string) {
  const slow = join(temporaryDirectory(), "slow");
  const members = planMembers(["a", "b", "c"], { program }).map((plan, at) => {
    const probes = `127.0.0.1:${freePorts(1)[0]}`;
    const flags = {
      metrics: "extensive",
      "quota-backend-bytes": quotaBytes,
      "listen-metrics-urls": `http://${probes}`,
    };
    const start = () => plan.start(flags, { KVRAFT_TEST_SLOW: slow });
    return {
      start,
      server: start(),
      target: at === 1 ? probes : plan.address,
      client: new GrpcClient(plan.address),
    };
  });
  for (const { server } of members) await server.ready();
  const { client } = members[0];
  const put = (value: string | Buffer = "v") =>
    failureOf(client.call("Put", { key: crypto.randomUUID(), value }));
  await until("it takes a put", async () => (await put()) === "no error");
  return { job, slow, members, client, put };
}

/** Returns the series of one cluster. */
async function ask({ job }, query: string) {
  const response = await fetch(`${prometheusUrl}/api/v1/query?${new URLSearchParams({ query })}`);
  return (await response.json()).data.result.filter(({ metric }) => metric.job === job);
}

const onBoth = (run: (side: (typeof sides)[number]) => Promise<unknown>) => Promise.all(sides.map(run));

async function expectMoved(side, queries: string[], cause: () => unknown, meanwhile = () => {}) {
  for (const query of queries)
    await until(`${side.job} is without ${query}`, async () => (await ask(side, query)).length === 0, 40_000);
  await cause();
  for (const query of queries) await see(side, query, meanwhile);
}

function see(side, query: string, meanwhile = () => {}) {
  const find = async () => {
    const [found] = await ask(side, query);
    if (found === undefined) await Promise.all([meanwhile(), Bun.sleep(200)]);
    return found;
  };
  return until(`${side.job} has ${query}`, find, 40_000);
}

describe("etcd and kvraft under one Prometheus", () => {
  beforeAll(async () => {
    const { root } = await installDebianPackages("prometheus");
    const etcd = await goProgram("etcd");
    sides = await Promise.all([startSide("etcd", etcd), startSide("kvraft", linkAsEtcd())]);
    const cwd = temporaryDirectory();
    const jobs = sides.map(({ job, members }) => ({
      job_name: job,
      static_configs: [{ targets: members.map(({ target }) => target) }],
    }));
    writeFileSync(
      join(cwd, "config.yml"),
      JSON.stringify({ global: { scrape_interval: "1s" }, scrape_configs: jobs }),
    );
    const address = `127.0.0.1:${freePorts(1)[0]}`;
    prometheusUrl = `http://${address}`;
    const flags = ["--config.file=config.yml", "--storage.tsdb.path=data", `--web.listen-address=${address}`];
    const { log } = background([join(root, "usr/bin/prometheus"), ...flags], { cwd });
    await until("Prometheus is ready", () => log().includes("Server is ready"), 60_000, log);
    await onBoth((side) => see(side, "sum by (job) (etcd_server_has_leader) == 3"));
  }, 600_000);
  afterAll(async () => {
    for (const { client } of sides.flatMap(({ members }) => members)) client[Symbol.dispose]();
    await cleanUp();
  });

  test("bytes and proposals are counted", () =>
    onBoth(async (side) => {
      const queries = names
        .filter((name) => name.endsWith("bytes_total"))
        .map((name) => `${name} > 1e6 < ${name.includes("peer") ? 4e6 : 1.01e6}`);
      await expectMoved(side, queries, async () => {
        await side.client.call("Put", { key: "large", value: randomBytes(1e6) });
        await side.client.call("Range", { key: "large" });
      });
      const { raftIndex } = await side.client.call("Status");
      for (const name of ["committed", "applied"])
        await see(side, `etcd_server_proposals_${name}_total >= ${raftIndex}`);
    }));

  test("a watch that its client cancels is no failed call", () =>
    onBoth(async (side) => {
      const watches = 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"';
      const { stream } = await side.client.watch({ key: "k" });
      await see(side, `grpc_server_started_total{${watches}} == 1`);
      stream.cancel();
      expect((await see(side, `grpc_server_handled_total{${watches}} == 1`)).metric.grpc_code).toBe(
        "Canceled",
      );
    }));

  test("failing calls", () =>
    onBoth(async (side) => {
      const query =
        'grpc_server_handled_total{grpc_method="LeaseGrant",grpc_type="unary",grpc_code="FailedPrecondition"}';
      await expectMoved(side, [`${query} == 3`], async () => {
        for (let count = 0; count < 4; count++)
          await failureOf(side.client.call("LeaseGrant", { ID: 7n, TTL: 900 }));
      });
    }));

  test("a slow disk", () =>
    onBoth(async (side) => {
      const histograms = [...names.slice(0, 2), 'grpc_server_handling_seconds_bucket{grpc_method="Put"}'];
      const queries = histograms.map((name) => `histogram_quantile(0.99, rate(${name}[5s])) > 0.25`);
      await expectMoved(side, queries, () => writeFileSync(side.slow, ""), side.put).finally(() =>
        rmSync(side.slow),
      );
    }));

  test("a member is down", () =>
    onBoth(async (side) => {
      const { client, server } = side.members[2];
      const id = (await client.call("Status")).header.memberId.toString(16);
      await expectMoved(
        side,
        [`rate(etcd_network_peer_sent_failures_total{To="${id}"}[5s]) > 0.01`],
        server.kill,
      );
    }));

  test("no leader", () =>
    onBoth(async (side) => {
      const second = side.members[1];
      await until("it takes a put", async () => (await side.put()) === "no error");
      const queries = [
        "etcd_server_proposals_pending > 0",
        "etcd_server_has_leader == 0",
        "rate(etcd_server_proposals_failed_total[5s]) > 0",
      ];
      await expectMoved(side, queries, () => second.server.kill().then(() => void side.put()));
      const changes = `etcd_server_leader_changes_seen_total{instance="${side.members[0].target}"}`;
      await expectMoved(side, [`${changes} > ${(await see(side, changes)).value[1]}`], second.start);
    }));

  test("a full quota", () =>
    onBoth(async (side) => {
      const queries = [
        'grpc_server_handled_total{grpc_method="Put",grpc_code="ResourceExhausted"} > 0',
        "etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.95",
        `etcd_mvcc_db_total_size_in_use_in_bytes > ${quotaBytes / 2}`,
      ];
      // The puts go on after the first refusal, because kvraft then gains room by dropping its log.
      const isFull = async () => (await side.put(randomBytes(300_000))).includes("space exceeded");
      await expectMoved(side, queries, () => until("it is full", isFull, 60_000), isFull);
    }));

  test("all 21 metrics have etcd's labels and buckets, and stand beside kvraft's own", async () => {
    expect(names).toHaveLength(21);
    for (const name of names) {
      const [etcd, kvraft] = await onBoth(async (side) => {
        await see(side, name);
        const series = await ask(side, name);
        return new Set(series.map(({ metric }) => `${Object.keys(metric)} ${metric.le} ${metric.grpc_code}`));
      });
      expect(kvraft, name).toEqual(etcd);
    }
    await see(sides[1], "count by (job) (kvraft_has_leader) == 2");
  });
});
