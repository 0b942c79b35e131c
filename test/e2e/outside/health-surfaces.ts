/** Asks every surface that reports health about one member. */
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { setVariables } from "../standby/sites.ts";

/** Gives each server all three listeners. Call it before they start. */
export function withListeners(cluster, variables = {}) {
  setVariables(cluster, variables);
  for (const [index, server] of cluster.servers.entries()) {
    const [http, metrics] = freePorts(2).map((port) => `127.0.0.1:${port}`);
    server.environment = {
      ...server.environment,
      KVRAFT_HTTP_LISTEN: http,
      KVRAFT_METRICS_LISTEN: metrics,
      KVRAFT_ETCD_LISTEN: cluster.etcdAddress(index),
    };
  }
  return cluster;
}

export function urlOf(cluster, index, listener = "HTTP") {
  return `http://${cluster.servers[index].environment[`KVRAFT_${listener}_LISTEN`]}`;
}

const errorsIn = (conditions = []) =>
  [...new Set(conditions.filter(({ severity }) => severity === "error").map(({ code }) => code))].sort();

export async function askCommands(cluster, index) {
  const address = cluster.address(index);
  const { nodes } = JSON.parse((await cluster.cli(["status", "-o", "json"])).stdout);
  const { stdout: text } = await cluster.cli(["status"]);
  const { code, stdout } = await cluster.cli(["health", "-o", "json"]);
  const { health, conditions } = JSON.parse(stdout);
  const own = errorsIn(conditions.filter((each) => each.address === address));
  return {
    status: errorsIn(nodes.find((node) => node.address === address).conditions),
    statusText: own.filter((each) => text.includes(`\n${each}: `)),
    // Scripts wait for a leader with `kvraft status | grep leader`.
    leaderLines: text.split("\n").filter((line) => line.includes("leader")).length,
    health: [health, code, ...own],
  };
}

/** Returns the statuses of the HTTP port, the etcd port and the listener for probes. */
export function askProbes(cluster, index, path) {
  const ask = (listener) => fetch(urlOf(cluster, index, listener) + path).then(({ status }) => status);
  return Promise.all(["HTTP", "ETCD", "METRICS"].map(ask));
}

/** Returns the services that are SERVING. */
export async function askGrpc(cluster, index) {
  using client = new GrpcClient(cluster.etcdAddress(index));
  const services = ["", "liveness", "readiness", "primary"];
  const answers = Promise.all(services.map((service) => client.call("Check", { service })));
  const serving = answers.then((all) => services.filter((_, at) => all[at].status === 1));
  return await Promise.race([serving.catch(String), Bun.sleep(1000).then(() => "no connection")]);
}

export async function scrape(cluster, index) {
  const body = await (await fetch(`${urlOf(cluster, index)}/metrics`)).text();
  const samples = [...body.matchAll(/^(kvraft_\w+?)(?:\{(.*)\})? (\S+)$/gm)];
  const holding = [...body.matchAll(/^kvraft_condition\{code="(\w+)"\} 1$/gm)].map(([, code]) => code);
  return { samples: samples.filter(([, name]) => !name.endsWith("_bucket")), holding };
}

/** Returns what promtool says against the claim that exactly `firing`, of `candidates`, fire if the samples last 20 minutes. */
export function checkAlerts(promtool, samples, candidates, firing) {
  const test = {
    interval: "1m",
    input_series: samples.map(([, name, labels = "", value]) => ({
      series: `${name}{job="kvraft",instance="a",${labels}}`,
      values: `${value}+0x20`,
    })),
    promql_expr_test: [
      {
        expr: `group by (alertname) (ALERTS{alertstate="firing",alertname=~"${candidates.join("|")}"})`,
        eval_time: "20m",
        exp_samples: firing.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
      },
    ],
  };
  const path = join(temporaryDirectory(), "tests.yml");
  writeFileSync(path, JSON.stringify({ rule_files: [resolve("ops/monitoring/alerts.yml")], tests: [test] }));
  const { stdout, stderr, success } = Bun.spawnSync([promtool, "test", "rules", path]);
  return success ? "" : `${stdout}${stderr}`;
}

export async function readConsole(page, address) {
  const row = page.locator('[aria-label="Members"] tbody tr', { hasText: address });
  return {
    header: await page.locator('header [role="status"]').allTextContents(),
    badge: await row.locator(".badge.good, .badge.bad").allTextContents(),
    version: await row.locator("td:last-child").allTextContents(),
    greenLags: await page.locator('[aria-label="Sites"] dd .badge.good').count(),
  };
}
