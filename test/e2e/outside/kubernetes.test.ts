import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { Cluster } from "../cluster.ts";
import { makeClusterCertificate } from "../cluster-security.ts";
import { cleanUp } from "../processes.ts";
import { until } from "../wait.ts";
import { configMap, Kubernetes, thingDefinition } from "./kubernetes.ts";
import { background } from "./programs.ts";

// Goal: a real API server and controller manager run on three kvraft servers, with mutual TLS, through their faults.

afterAll(cleanUp);

const maps = "/api/v1/namespaces/default/configmaps";

describe("Kubernetes on kvraft", () => {
  let cluster, kube, firstVersion;
  const eventually = (what, isSo) => until(what, async () => (await isSo()) || Bun.sleep(500), 120_000);
  const namesOf = async (words) => (await kube.kubectl(`get ${words} -o name`)).split("\n").slice(0, -1);

  beforeAll(async () => {
    kube = await Kubernetes.make();
    cluster = await Cluster.start({
      tls: await makeClusterCertificate(),
      etcd: {},
      history: { automatic: false },
    });
    await kube.startApiServer(
      cluster.etcdUrls,
      cluster.tls,
      "--event-ttl=5s",
      "--etcd-compaction-interval=8s",
    );
    kube.startControllerManager("deployment,replicaset,garbagecollector,namespace,serviceaccount");
  }, 900_000);

  test("creates, updates, refuses a conflict, and kvraft's own client sees the same revision", async () => {
    const created = await (await kube.request("POST", maps, configMap("a", { x: "1" }))).json();
    firstVersion = created.metadata.resourceVersion;
    expect((await cluster.client().getRecord("/registry/configmaps/default/a")).modified).toBe(
      Number(firstVersion),
    );
    const statuses = [];
    for (const x of ["2", "3"])
      statuses.push((await kube.request("PUT", `${maps}/a`, { ...created, data: { x } })).status);
    expect([statuses, await kube.kubectl("get configmap a -o jsonpath={.data.x}")]).toEqual([
      [200, 409],
      "2",
    ]);
  });

  test("lists in pages, and stores a large object and a custom resource", async () => {
    const large = randomBytes(450_000).toString("hex");
    await kube.create(
      configMap("large", { large }),
      thingDefinition,
      ...Array.from({ length: 60 }, (_, at) => configMap(`p${at}`)),
    );
    expect((await namesOf("configmaps --chunk-size=7")).filter((name) => name.includes("/p"))).toHaveLength(
      60,
    );
    expect(await kube.kubectl("get configmap large -o jsonpath={.data.large}")).toBe(large);
    const thing = { apiVersion: "example.com/v1", kind: "Thing", metadata: { name: "t" } };
    await eventually(
      "a thing is created",
      async () => (await kube.try("create -f -", JSON.stringify(thing))).status === 0,
    );
    expect(await namesOf("things")).toEqual(["thing.example.com/t"]);
  });

  test("an event expires with its lease", async () => {
    const event = {
      apiVersion: "v1",
      kind: "Event",
      metadata: { name: "e" },
      involvedObject: { namespace: "default" },
    };
    const events = "/api/v1/namespaces/default/events";
    expect((await kube.request("POST", events, event)).status).toBe(201);
    await eventually(
      "the event is gone",
      async () => (await kube.request("GET", `${events}/e`)).status === 404,
    );
  });

  test("loses no object and no event through kill -9 of the leader and a rolling restart", async () => {
    await using watch = background(kube.command("get configmaps --watch -o name"));
    await eventually("the watch runs", () => watch.log().includes("configmap/a\n"));
    const acknowledged = [];
    let isRunning = true;
    const write = async (writer) => {
      for (let at = 0; isRunning && at < 5_000; at++, await Bun.sleep(40)) {
        const name = `w${writer}-${at}`;
        if ((await kube.request("POST", maps, configMap(name))).ok) acknowledged.push(`configmap/${name}`);
      }
    };
    const writers = [1, 2, 3].map(write);
    const goOn = (count = acknowledged.length) =>
      eventually("writes go on", () => acknowledged.length > count + 20);
    await goOn();
    const leader = await cluster.awaitLeader();
    await cluster.kill9(leader);
    await goOn();
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
    for (const index of cluster.ports.keys()) {
      expect(await cluster.stop(index)).toBe(0);
      await goOn();
      cluster.restart(index);
      await cluster.awaitCaughtUp(index);
    }
    isRunning = false;
    await Promise.all(writers);
    console.log(`${acknowledged.length} objects were written through the faults`);
    expect(await namesOf("configmaps")).toEqual(expect.arrayContaining(acknowledged));
    await eventually("the watch has all", () =>
      acknowledged.every((name) => watch.log().includes(`${name}\n`)),
    );
  }, 600_000);

  test("the controllers make the pods of a deployment, and collect them", async () => {
    await kube.kubectl("create deployment d --image=none --replicas=5");
    await eventually("5 pods exist", async () => (await namesOf("pods")).length === 5);
    await kube.kubectl("delete deployment d");
    await eventually("no pod exists", async () => (await namesOf("pods")).length === 0);
  }, 300_000);

  test("the API server compacts the history, and serves consistent lists from its cache", async () => {
    const old = `/api/v1/namespaces/default/events?resourceVersion=${firstVersion}&resourceVersionMatch=Exact`;
    await eventually("the revision is too old", async () => (await kube.request("GET", old)).status === 410);
    const cachedLists = async () => {
      const metrics = await (await kube.request("GET", "/metrics")).text();
      const line =
        /^apiserver_watch_cache_consistent_read_total\{fallback="false".*resource="things".*success="true"\} (\d+)/m;
      return Number(line.exec(metrics)?.[1] ?? 0);
    };
    const before = await cachedLists();
    // Other keys have changed since the last thing, so only a request for progress can tell the cache that it is current.
    for (let round = 0; round < 5; round++) {
      await kube.request("POST", maps, configMap(`later${round}`));
      expect((await kube.request("GET", "/apis/example.com/v1/things")).status).toBe(200);
    }
    expect((await cachedLists()) - before).toBeGreaterThanOrEqual(5);
  }, 300_000);
});
