import { afterAll, expect, test } from "bun:test";
import { connect } from "node:http2";
import { join } from "node:path";
import { kvraft } from "../../../support/processes/binary.ts";
import { freePorts } from "../../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { planMembers, receiveNotifications } from "../../etcd/as-etcd.ts";
import { failureOf, GrpcClient } from "../../etcd/clients.ts";
import { background, goProgram } from "../programs.ts";
import { startMovableName } from "./movable-name.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, patient, postTo, quick, recordAt } from "./standbys.ts";

// Goal: a member with standby.forward answers as etcd would, or sends its clients elsewhere.

afterAll(cleanUp);

/** Starts a standby of one member, with all three listeners that answer probes. */
async function startStandby(etcd, forward = true) {
  const [http, metrics] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  const [{ address, url, start }] = planMembers(["standby"]);
  const env = {
    KVRAFT_STANDBY_OF: `${etcd.urls}`,
    KVRAFT_STANDBY_FORWARD: `${forward}`,
    KVRAFT_HTTP_LISTEN: http,
  };
  const server = start({ "listen-metrics-urls": `http://${metrics}` }, env);
  await server.ready();
  const client = new GrpcClient(address);
  const listeners = [url, `http://${metrics}`, `http://${http}`];
  const readyPages = [...listeners.map((each) => `${each}/readyz`), ...listeners.slice(0, 2).map(healthOf)];
  return {
    url,
    client,
    cli: (words) => kvraft(["-e", address, ...words.split(" ")]),
    [Symbol.asyncDispose]() {
      client[Symbol.dispose]();
      return server.kill();
    },
    /** Waits until all probes of readiness have this status and this text. Those of liveness must pass. */
    async awaitProbes(status, text = "") {
      let pages = [];
      const isAsWanted = async () => {
        pages = await Promise.all(readyPages.map(pageAt));
        return pages.every((page) => page.startsWith(`${status}`) && page.includes(text));
      };
      await until(`the probes say ${status} ${text}`, isAsWanted, 60_000, () => pages.join("\n"));
      for (const page of [...listeners.map((each) => `${each}/livez`), `${healthOf(url)}?serializable=true`])
        expect(await pageAt(page)).toStartWith("200");
    },
  };
}

const healthOf = (url) => `${url}/health`;

async function pageAt(url) {
  const response = await fetch(url);
  return `${response.status} ${await response.text()}`;
}

test("a halted member fails its probes, takes no connection, serves kvraft's commands, and comes back", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await startStandby(etcd);
  const here = standby.client;
  await here.call("Put", { key: "k", value: "kept" });
  const { ID } = await here.call("LeaseGrant", { TTL: 600 });
  const streams = [await here.watch({ key: "k" }), here.open("LeaseKeepAlive", { ID })];
  await streams[1].response(0);
  await standby.awaitProbes(200);

  await etcd.client().call("Alarm", { action: 1, memberID: 7, alarm: 2 });
  for (const { ended } of streams)
    expect(await ended).toEqual({ code: 14, details: "etcdserver: server stopped" });
  expect(await pageAt(`${standby.url}/readyz`)).toMatch(/^503 .*role failed: The standby has halted/s);
  await standby.awaitProbes(503);
  expect(await postTo(standby.url, "kv/put", { key: "aw==" })).toMatchObject({
    code: 14,
    message: expect.stringContaining("kvraft status"),
  });
  let isGreeted = false;
  const session = connect(standby.url).on("remoteSettings", () => (isGreeted = true));
  using _ = { [Symbol.dispose]: () => session.destroy() };
  const waiting = here.call("Put", { key: "later" });
  expect((await standby.cli("get k --stale")).stdout).toBe("kept\n");
  for (const command of ["status", "health"]) {
    const { stdout, stderr } = await standby.cli(command);
    expect(stdout + stderr).toContain("CORRUPT");
  }
  expect(isGreeted).toBe(false);

  await etcd.ctl("alarm disarm");
  await waiting;
  await standby.awaitProbes(200);
  await until("the connection that has waited is served", () => isGreeted);
  expect(await recordAt(etcd.client(), "later")).toBeDefined();
});

test("etcd's Go client takes its watch and its lock from a halted member back to etcd", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await startStandby(etcd);
  using name = startMovableName(standby.url);
  const etcdctl = await goProgram("etcdctl");
  const start = (words) => background([etcdctl, `--endpoints=${name.address}`, ...words.split(" ")]);
  await using watch = start("watch k --rev=1");
  await using holder = start("lock l --ttl=30");
  await etcd.ctl("put k before", [standby.url]);
  await until("both run", () => watch.log().includes("before") && holder.log().includes("l/"));

  name.target = etcd.urls[0];
  const there = etcd.client();
  await there.call("Put", { key: "x".repeat(70_000) });
  await standby.awaitProbes(503, "halted");
  // A client that has both addresses sends nothing to the standby.
  for (const value of ["a", "b", "c", "d"]) await etcd.ctl(`put k ${value}`, [standby.url, ...etcd.urls]);
  await until("the watch has gone on", () => watch.log().includes("\nd\n"), 60_000, watch.log);
  expect(watch.log().match(/(?<=^PUT\nk\n).*/gm)).toEqual(["before", "a", "b", "c", "d"]);
  const [{ ID }] = (await there.call("LeaseLeases")).leases;
  let lastTtl = Infinity;
  await until("the lease is renewed at etcd", async () => {
    const before = lastTtl;
    lastTtl = Number((await there.call("LeaseTimeToLive", { ID })).TTL);
    return lastTtl > before;
  });

  await etcd.kill(0);
  expect(await standby.cli("standby promote --force --yes")).toMatchObject({ code: 0 });
  await standby.awaitProbes(200);
  await etcd.ctl("put k forced", [standby.url]);
});

test("without etcd, a member that forwards is not ready, and any other standby is", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using forwarder = await startStandby(etcd);
  await using follower = await startStandby(etcd, false);
  const watches = await Promise.all([forwarder, follower].map((each) => each.client.watch({ key: "k" })));
  await etcd.kill(0);
  await forwarder.awaitProbes(503, "cannot reach etcd");
  expect((await watches[0].ended).code).toBe(14);
  const knowsIt = async () => (await follower.cli("status")).stdout.includes("Cannot reach etcd");
  await until("the other standby has noticed it", knowsIt);
  await follower.awaitProbes(200);
  expect(watches[1].status).toBeUndefined();
  etcd.restart(0);
  await forwarder.awaitProbes(200);
  await forwarder.client.call("Put", { key: "k" });
});

test.each([
  ["etcd 3.4", "debian"],
  ["authentication enabled", undefined],
])("with %s nothing is forwarded, and the member is not ready", async (reason, version) => {
  await using etcd = await RealEtcd.start({ version, flags: quick });
  if (version === undefined) await etcd.client().enableUsers();
  const [member] = planMembers(["standby"]);
  const [passwordFile, socket] = ["password", "notify"].map((name) => join(temporaryDirectory(), name));
  await Bun.write(passwordFile, "pw-root");
  await using systemd = await receiveNotifications(socket);
  await using _ = member.start(
    {},
    {
      KVRAFT_STANDBY_OF: etcd.urls[0],
      KVRAFT_STANDBY_FORWARD: "true",
      NOTIFY_SOCKET: socket,
      ...(version === undefined && {
        KVRAFT_STANDBY_USER: "root",
        KVRAFT_STANDBY_PASSWORDFILE: passwordFile,
      }),
    },
  );
  // A unit must be able to start.
  await systemd.logs("READY=1");
  await until("the reason is known", async () => (await pageAt(healthOf(member.url))).includes(reason));
  expect(await pageAt(`${member.url}/readyz`)).toMatch(/^503 .*Remove standby.forward/s);
  expect(await postTo(member.url, "kv/put", { key: "aw==" })).toMatchObject({ code: 14 });
});

test("etcd's alarm NOSPACE shows, and the calls that cannot cure it name those that can", async () => {
  await using etcd = await RealEtcd.start({ flags: [...quick, "--quota-backend-bytes=3000000"] });
  await using standby = await startStandby(etcd);
  const here = standby.client;
  const put = () => failureOf(here.call("Put", { key: "k", value: "v".repeat(200_000) }));
  await until("etcd is full", async () => (await put()).includes("database space exceeded"));
  const ctl = (words) => etcd.ctl(words, [standby.url]);
  expect(await ctl("alarm list")).toContain("NOSPACE");
  expect(await ctl("alarm list")).toBe(await etcd.ctl("alarm list"));
  await until("/health shows it", async () =>
    /^503.*ALARM NOSPACE/.test(await pageAt(healthOf(standby.url))),
  );
  expect(await ctl("endpoint status")).toContain("alarm:NOSPACE");
  expect(await standby.cli("health")).toMatchObject({
    code: 1,
    stdout: expect.stringContaining("etcd has the alarm NOSPACE"),
  });
  // Clients must be able to delete keys, and a restart cures nothing.
  for (const path of ["readyz", "health?exclude=NOSPACE", "health?serializable=true"])
    expect(await pageAt(`${standby.url}/${path}`)).toStartWith("200");

  const { header } = await here.call("DeleteRange", { key: "k" });
  await ctl(`compact --physical ${header.revision}`);
  for (const command of ["defrag", "alarm disarm"]) {
    const [, remedy] = /"etcdctl (.*)"/.exec(
      (await failureOf(ctl(command))).split("\n").findLast(namesRemedy),
    );
    expect(remedy).toStartWith(`--endpoints ${etcd.urls} ${command}`);
    await etcd.ctl(remedy);
  }
  expect([await put(), await ctl("alarm list")]).toEqual(["no error", ""]);
  await standby.awaitProbes(200);
});

const namesRemedy = (line) => line.includes(' as in "etcdctl');

test("a member that was once started without standby.of acknowledges no write, and says why", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const [member] = planMembers(["standby"]);
  const first = member.start();
  await first.ready();
  await first.kill("SIGTERM");
  await using second = member.start({}, { KVRAFT_STANDBY_OF: etcd.urls[0], KVRAFT_STANDBY_FORWARD: "true" });
  await second.logs("takes no clients of etcd's API: This cluster has standby.forward but is no standby");
  for (const path of ["readyz", "health"])
    expect(await pageAt(`${member.url}/${path}`)).toMatch(
      /^503 .*no standby.*move their data directories aside/s,
    );
  expect(await pageAt(`${member.url}/livez`)).toStartWith("200");
  expect(await postTo(member.url, "kv/put", { key: "aw==" })).toMatchObject({ code: 14 });
  expect(await failureOf(etcd.ctl("--command-timeout=1s put k v", [member.url]))).toContain("deadline");
  expect((await kvraft(["-e", member.address, "get", "k"])).code).toBe(1);
});

test("a member of a standby that lacks the setting acknowledges no write", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await EtcdStandby.of(etcd, {
    nodes: 3,
    standby: { forward: true },
    timings: patient,
  });
  const index = ((await standby.awaitLeader()) + 1) % 3;
  await standby.stop(index);
  standby.configure(index, undefined, { etcd: {}, timings: patient });
  standby.restart(index);
  expect(await failureOf(standby.grpc(index).call("Put", { key: "k" }))).toContain(
    "This cluster is a standby",
  );
  expect(await recordAt(etcd.client(), "k")).toBeUndefined();
});
