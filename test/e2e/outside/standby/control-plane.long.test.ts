import { afterAll, expect, test } from "bun:test";
import { TestCa } from "../../../support/certificates.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { configMap, Kubernetes } from "../kubernetes.ts";
import { startPatroni, ttl } from "../patroni.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, patient, recordAt } from "./standbys.ts";

// Goal: two API servers under load and Patroni move from three members of etcd to kvraft, while members of both die.

afterAll(cleanUp);

const maps = "/api/v1/namespaces/default/configmaps";
const eventually = (what, isSo) => until(what, async () => (await isSo()) || Bun.sleep(200), 180_000);

/** Creates objects through one API server, and notes each answer. */
function load(kube, prefix) {
  const state = { acknowledged: [], failures: [], isRunning: true };
  state.ended = (async () => {
    for (let count = 0; state.isRunning; count++) {
      const name = `${prefix}${count}`;
      const answer = await kube
        .request("POST", maps, configMap(name, { name }))
        .then(
          async (response) => ({ ok: response.ok, text: await response.text() }),
          (error) => ({ text: String(error) }),
        )
        .catch((error) => ({ text: String(error) }));
      if (answer.ok) state.acknowledged.push(name);
      else state.failures.push(answer.text);
      await Bun.sleep(answer.ok ? 20 : 200);
    }
  })();
  return state;
}

/** One watch of the objects. It resumes at the API server `kube`, which a test may change. */
function watch(kube, version) {
  const state = { kube, events: [], errors: [], isRunning: true };
  void (async () => {
    for (; state.isRunning; await Bun.sleep(100))
      try {
        const response = await state.kube.request("GET", `${maps}?watch=true&resourceVersion=${version}`);
        if (!response.ok) continue;
        let rest = "";
        for await (const chunk of response.body) {
          const lines = (rest + Buffer.from(chunk)).split("\n");
          rest = lines.pop();
          for (const { type, object } of lines.map((line) => JSON.parse(line))) {
            if (type !== "ADDED") state.errors.push(object);
            else state.events.push(object.metadata.name);
            version = object.metadata.resourceVersion ?? version;
          }
        }
      } catch {
        // Its API server has stopped.
      }
  })();
  return state;
}

/** How often an API server has filled one of its caches by a list. */
async function listsOf(kube) {
  const metrics = await (await kube.request("GET", "/metrics")).text();
  const counts = [...metrics.matchAll(/^apiserver_watch_cache_initializations_total\S* (\d+)/gm)];
  expect(counts.length).toBeGreaterThan(10);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

test("two API servers and Patroni move to kvraft without a loss", async () => {
  const step = (text) => console.log(`${(performance.now() / 1000).toFixed(1)} s: ${text}`);
  const tls = await (await TestCa.make(temporaryDirectory())).server(["localhost", "127.0.0.1"]);
  const kubes = [await Kubernetes.make(), await Kubernetes.make()];
  const patroniAt = (hosts) => ({ hosts, protocol: "https", cacert: tls.ca, cert: tls.cert, key: tls.key });
  const start = (index, urls) => kubes[index].startApiServer(urls, tls, "--etcd-compaction-interval=20s");
  await using etcd = await RealEtcd.start({ size: 3, tls });
  await using one = startPatroni(patroniAt(etcd.addresses), "one");
  const apiServers = [await start(0, etcd.urls), await start(1, etcd.urls)];
  await one.becomes("primary");
  await using two = startPatroni(patroniAt(etcd.addresses), "two");
  await two.becomes("replica");
  const postgres = () => one.sql("select pg_postmaster_start_time(), pg_is_in_recovery()");
  const primary = await postgres();

  const watcher = watch(
    kubes[1],
    (await (await kubes[1].request("GET", maps)).json()).metadata.resourceVersion,
  );
  const loads = kubes.map((kube, index) => load(kube, `load${index}-`));
  const goOn = async () => {
    const before = loads.map(({ acknowledged }) => acknowledged.length);
    await eventually("both take writes", () =>
      loads.every(({ acknowledged }, at) => acknowledged.length > before[at] + 20),
    );
  };
  await using standby = await EtcdStandby.of(etcd, {
    nodes: 3,
    timings: patient,
    standby: { forward: true },
  });
  const killLeaders = async () => {
    const [theirs, ours] = [await etcd.leader(), await standby.awaitLeader()];
    await Promise.all([etcd.kill(theirs), standby.kill9(ours)]);
    await goOn();
    etcd.restart(theirs);
    standby.restart(ours);
    await Promise.all([etcd.awaitHealthy(), standby.awaitCaughtUp(ours)]);
  };
  step("the standby follows");

  await apiServers[0].kill();
  apiServers[0] = await start(0, standby.etcdUrls);
  await killLeaders();
  step("one API server has moved");
  watcher.kube = kubes[0];
  await apiServers[1].kill();
  apiServers[1] = await start(1, standby.etcdUrls);
  await one.ctl("pause", "--wait");
  const hosts = standby.ports.map((_, index) => standby.etcdAddress(index));
  await Promise.all([one, two].map((patroni) => patroni.restartWith(patroniAt(hosts))));
  await Promise.all([one.becomes("primary"), two.becomes("replica")]);
  await one.ctl("resume", "--wait");
  await killLeaders();
  await goOn();
  step("all have moved");

  const leaderKey = () => recordAt(standby.grpc(), "/service/test/leader");
  const seen = async () => ({
    lists: await Promise.all(kubes.map(listsOf)),
    failures: loads.map(({ failures }) => [...failures]),
    leader: await leaderKey().then(({ value, createRevision, lease }) => [`${value}`, createRevision, lease]),
  });
  const before = await seen();
  await standby.standby("promote --yes");
  await goOn();
  expect(await seen()).toEqual(before);
  step("promoted");

  await Promise.all([0, 1, 2].map((index) => etcd.kill(index)));
  await standby.standby("detach");
  const leader = await standby.awaitLeader();
  await standby.kill9(leader);
  await goOn();
  standby.restart(leader);
  for (let second = 0; second < ttl + 2; second++) {
    expect([await one.is("primary"), await two.is("primary")]).toEqual([true, false]);
    await Bun.sleep(1000);
  }
  expect([(await seen()).leader, await postgres()]).toEqual([before.leader, primary]);
  expect(two.log()).not.toMatch(/promot/i);

  for (const each of loads) each.isRunning = false;
  await Promise.all(loads.map(({ ended }) => ended));
  const { items } = await (await kubes[1].request("GET", maps)).json();
  const stored = new Set(items.map(({ metadata }) => metadata.name));
  expect(loads.flatMap(({ acknowledged }) => acknowledged).filter((name) => !stored.has(name))).toEqual([]);
  await eventually(
    "the watcher has all events",
    () => watcher.events.length >= stored.size || watcher.errors.length > 0,
  );
  watcher.isRunning = false;
  expect([watcher.errors, watcher.events.toSorted()]).toEqual([[], [...stored].sort()]);
  step(`${stored.size} objects, each seen once`);
  await Promise.all(apiServers.map((server) => server.kill()));
}, 1_200_000);
