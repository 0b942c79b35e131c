// Goal: no two surfaces disagree about one member. Method: a real server is brought into each state of one table, and the
// commands, the probes of three listeners, gRPC's health service, the metrics, the alerts and the console must all match it.
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { version } from "../../../package.json";
import { Cluster } from "../../support/processes/cluster.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { damageLog } from "../directory-losses.ts";
import { smallLimits } from "../small-limits.ts";
import { awaitFollowing, patient, Sites, startAll, wipe } from "../standby/sites.ts";
import {
  askCommands,
  askGrpc,
  askProbes,
  checkAlerts,
  readConsole,
  scrape,
  urlOf,
  withListeners,
} from "./health-surfaces.ts";

const promtool = join((await installDebianPackages("prometheus")).root, "usr/bin/promtool");
const { root, environment } = await installDebianPackages("chromium", "chromium-common", "fonts-dejavu-core");
const browser = await chromium.launch({
  executablePath: `${root}/usr/lib/chromium/chromium`,
  env: { ...process.env, ...environment },
  args: ["--disable-gpu", "--disable-quic", "--no-proxy-server"],
});
afterAll(async () => {
  await browser.close();
  await cleanUp();
});

/**
 * The first condition is the one that people see, and those in brackets follow from it. `probes` are those that pass. A
 * member without `grpc` takes no gRPC connection. `healthy` is the console's count of members.
 */
const table = `
state          | conditions                         | health      | healthy | probes                  | alerts
healthy        |                                    | healthy     | 1 of 1  | live ready primary grpc |
forming        | Forming (NoQuorum Behind)          | unavailable |         | live                    | NoLeader NotReady
seeding        | Seeding (NoQuorum Behind)          | unavailable |         | live                    | NoLeader NotReady
lagging        | Behind                             | degraded    | 2 of 3  | live                    | NotReady
without quorum | NoQuorum (Behind)                  | unavailable |         | live grpc               | NoLeader NotReady
over the quota | OverQuota                          | degraded    | 0 of 1  | live ready primary grpc | QuotaExceeded
stalled        | LogStalled                         | degraded    | 0 of 1  | live grpc               | NotReady
corrupt        | Corrupt                            | degraded    | 0 of 1  | live ready primary grpc | Damaged
standby        |                                    | healthy     | 1 of 1  | live ready grpc         |
cut off        | SourceUnreachable (StandbyLagging) | degraded    | 0 of 1  | live ready grpc         | StandbyLagging
halted         | StandbyHalted (StandbyLagging)     | degraded    | 0 of 1  | live ready grpc         | StandbyLagging StandbyHalted
fenced         | Fenced                             | degraded    | 0 of 1  | live                    | NotReady Fenced
split brain    | SplitBrain (StandbyWarning)        | degraded    | 0 of 1  | live ready primary grpc | TwoPrimaries`;
const wordsOf = (cell) => cell.match(/\w+/g) ?? [];
const states = new Map(
  table
    .split("\n")
    .slice(2)
    .map((line) => {
      const [state, conditions, health, healthy, probes, alerts] = line.split("|").map((cell) => cell.trim());
      const firing = wordsOf(alerts).map((name) => `Kvraft${name}`);
      return [state, { codes: wordsOf(conditions), health, healthy, probes: wordsOf(probes), firing }];
    }),
);
const allAlerts = [...new Set(states.values().flatMap(({ firing }) => firing))];

/** A busy machine adds a condition now and then, so this waits for a moment at which everything is as wanted. */
async function expectAtOnce(what, observe, wanted) {
  let seen;
  const matches = async () => {
    seen = await observe().catch(String);
    return Bun.deepEquals(seen, wanted);
  };
  await until(what, matches).catch(() => expect(seen, what).toEqual(wanted));
}

async function openConsole(cluster, index) {
  const url = urlOf(cluster, index);
  await until("the HTTP port", () => fetch(`${url}/livez`).catch(() => undefined));
  const page = await browser.newPage();
  await page.goto(url);
  return page;
}

/** `renew` runs before each look, for a state that turns into another one with time. */
async function expectState(state, cluster, index = 0, renew = async () => {}) {
  const { codes, health, healthy, probes, firing } = states.get(state);
  const shown = codes.slice(0, 1);
  const statuses = (probe) => Array(3).fill(probes.includes(probe) ? 200 : 503);
  const serving = [
    "",
    "liveness",
    probes.includes("ready") && "readiness",
    probes.includes("primary") && "primary",
  ];
  await using page = await openConsole(cluster, index);
  const observe = async () => {
    await renew();
    // The other surfaces take much longer to ask.
    const hasBegun = async () =>
      Bun.deepEquals((await scrape(cluster, index)).holding.sort(), codes.toSorted());
    await until(`the conditions ${codes}`, hasBegun, hangMs / 2).catch(() => {});
    const { samples, holding } = await scrape(cluster, index);
    return {
      metrics: holding.sort(),
      alerts: checkAlerts(promtool, samples, allAlerts, firing),
      ...(await askCommands(cluster, index)),
      livez: await askProbes(cluster, index, "/livez"),
      readyz: await askProbes(cluster, index, "/readyz"),
      primary: await askProbes(cluster, index, "/readyz/primary"),
      grpc: await askGrpc(cluster, index),
      ...(await readConsole(page, cluster.address(index))),
    };
  };
  await expectAtOnce(state, observe, {
    metrics: codes.toSorted(),
    alerts: "",
    status: codes.filter((code) => code !== "StandbyWarning").sort(),
    statusText: shown,
    leaderLines: health === "unavailable" ? 0 : 1,
    health: [health, health === "healthy" ? 0 : 1, ...shown],
    livez: statuses("live"),
    readyz: statuses("ready"),
    primary: statuses("primary"),
    grpc: probes.includes("grpc") ? serving.filter((service) => service !== false) : "no connection",
    header: [healthy === "" ? "No leader" : `${healthy} healthy`],
    badge: [shown[0] ?? "Healthy"],
    version: [version],
    greenLags: state === "standby" ? 1 : 0,
  });
}

const large = () => crypto.getRandomValues(new Uint8Array(60_000));

test("forming, lagging, and without a quorum", async () => {
  await using cluster = withListeners(new Cluster({ limits: smallLimits }));
  cluster.restart(0);
  await expectState("forming", cluster);
  startAll(cluster);
  await cluster.awaitEqual();
  await cluster.kill9(2);
  const client = cluster.client(patient);
  const { lastIndex } = (await cluster.status())[0];
  let count = 0;
  await until("the others have dropped what member 2 lacks", async () => {
    await client.put(`key ${count++}`, large());
    return (await cluster.status()).slice(0, 2).every(({ firstIndex }) => firstIndex > lastIndex + 30);
  });
  // Member 2 gets a snapshot, and cannot finish storing it.
  const hangs = join(cluster.directory, "hangs");
  mkdirSync(hangs);
  cluster.servers[2].environment = { ...cluster.servers[2].environment, KVRAFT_TEST_HANGS: hangs };
  for (const index of [0, 1]) cluster.pause(index);
  cluster.restart(2);
  await until("member 2 has started", () => fetch(`${urlOf(cluster, 2)}/livez`).catch(() => undefined));
  writeFileSync(join(hangs, "store"), "");
  for (const index of [0, 1]) cluster.resume(index);
  await expectState("lagging", cluster, 2);
  await Promise.all([cluster.kill9(1), cluster.kill9(2)]);
  await expectState("without quorum", cluster);
});

test("healthy, stalled, and corrupt", async () => {
  await using cluster = new Cluster({
    nodes: 1,
    timings: { diskStall: "10m", electionMin: "1s", electionMax: "2s" },
  });
  const hangs = join(cluster.directory, "hangs");
  mkdirSync(hangs);
  startAll(withListeners(cluster, { KVRAFT_TEST_HANGS: hangs }));
  await expectState("healthy", cluster);
  const client = cluster.client({ timeoutMs: 3 * hangMs });
  let [put, beganMs] = [undefined, 0];
  const heal = async () => {
    rmSync(join(hangs, "log"), { force: true });
    await put;
  };
  // After a minute, a stall would also fail /livez.
  await expectState("stalled", cluster, 0, async () => {
    await heal();
    await until("the stall is over", async () => (await scrape(cluster, 0)).holding.length === 0);
    beganMs = Date.now();
    writeFileSync(join(hangs, "log"), "");
    put = client.put("k", "v");
  });
  const sinceOf = async () =>
    (await cluster.status())[0].conditions.find(({ code }) => code === "LogStalled").sinceMs;
  expect(await sinceOf()).toBeWithin(beganMs, Date.now());
  expect(await sinceOf()).toBe(await sinceOf());
  await heal();
  damageLog(cluster.dataDir(0));
  await cluster.cli(["scrub"]);
  await expectState("corrupt", cluster);
});

test("over the quota", async () => {
  await using cluster = withListeners(new Cluster({ nodes: 1, limits: smallLimits }));
  startAll(cluster);
  const client = cluster.client(patient);
  for (let count = 0; count < 25; count++) await client.put(`key ${count}`, large());
  await cluster.stop(0);
  cluster.configure(0, undefined, { limits: { ...smallLimits, quotaBytes: "1MiB" } });
  startAll(cluster);
  await expectState("over the quota", cluster);
});

test("seeding, a standby, cut off from its source, and halted", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  startAll(withListeners(standby));
  await expectState("seeding", standby);
  expect((await standby.cli(["get", "k", "--timeout", "3s"])).stderr).toContain("is seeding a standby");
  await sites.start();
  await expectState("standby", standby);
  await wipe(source);
  await expectState("cut off", standby);
  startAll(source);
  await expectState("halted", standby);
});

test("fenced, and a split brain", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  for (const cluster of [source, standby]) withListeners(cluster);
  const { atSource, atStandby } = await sites.start();
  await awaitFollowing(standby);
  await atStandby.standby.promote();
  await expectState("fenced", source);
  // The StatefulSet's probe passes, so Kubernetes can restart a fenced cluster pod by pod.
  const url = `${urlOf(source, 0)}/readyz`;
  for (const ask of [
    () => fetch(`${url}?exclude=role`),
    () => fetch(url, { headers: { Prefer: "exclude=role" } }),
  ])
    await until("the probe without the check role passes", async () => (await ask()).ok);
  expect((await fetch(`${url}?exclude=roles`)).status).toBe(404);
  await atSource.standby.promote({ force: "drill" });
  await expectState("split brain", standby);
});
