import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { makeClusterCertificate } from "../cluster-security.ts";
import { configMap, Kubernetes, thingDefinition } from "./kubernetes.ts";
import { background } from "./programs.ts";

// Goal: a real API server and controller manager run on three kvraft servers, with mutual TLS, through their faults.

afterAll(cleanUp);

const maps = "/api/v1/namespaces/default/configmaps";
const seed = Number(process.env["SEED"] ?? 1);
const prng = new Prng(seed);
/** The most that Kubernetes admits in one ConfigMap. */
const dataBytesMax = 1024 * 1024;
const someSize = () => prng.int(0, prng.chance(1, 8) ? dataBytesMax >> prng.int(0, 8) : 100);
const textOf = (size) => randomBytes(size).toString("base64").slice(0, size);

describe("Kubernetes on kvraft", () => {
  let cluster, kube, apiServer, firstVersion;
  const eventually = (what, isSo) => until(what, async () => (await isSo()) || Bun.sleep(500), 120_000);
  const namesOf = async (words) => (await kube.kubectl(`get ${words} -o name`)).split("\n").slice(0, -1);

  /** On a busy machine, an election can leave the outcome of a write unknown. */
  const store = (path, object) =>
    eventually("the object is stored", async () => {
      const response = await kube.request("POST", path, object);
      const text = await response.text();
      if (!response.ok) console.log(text);
      return response.ok || response.status === 409;
    });

  /** With resourceVersion=0, the API server answers from its cache, however stale. Returns the number of objects. */
  async function awaitCurrentCache(resource) {
    const prefix = `/registry/${resource}/default/`;
    const stored = {};
    for await (const { keyText, modified } of cluster.client().scan({ prefix }))
      stored[keyText.slice(prefix.length)] = String(modified);
    let cached;
    const isCurrent = async () => {
      const path = `/api/v1/namespaces/default/${resource}?resourceVersion=0`;
      const { items = [] } = await (await kube.request("GET", path)).json();
      cached = Object.fromEntries(items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]));
      return Bun.deepEquals(cached, stored) || Bun.sleep(2_000);
    };
    const stale = () =>
      `stale: ${Object.keys({ ...stored, ...cached }).filter((name) => cached[name] !== stored[name])}`;
    await until("the cache equals a direct read", isCurrent, 60_000, stale);
    return Object.keys(stored).length;
  }

  beforeAll(async () => {
    console.log(`seed ${seed}`);
    kube = await Kubernetes.make();
    cluster = await Cluster.start({
      tls: await makeClusterCertificate(),
      etcd: {},
      history: { automatic: false },
    });
    apiServer = await kube.startApiServer(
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

  test("the cache follows objects of all sizes, on connections that also carry large reads", async () => {
    // Large reads after many events make the client's flow control windows grow in the middle of the watch.
    const later = Array.from({ length: 30 }, (_, at) => (at % 10 === 0 ? dataBytesMax : someSize()));
    for (const [at, size] of [0, ...Array(150).fill(20_000), ...later].entries()) {
      const data = { x: textOf(size) };
      await store(maps, configMap(`s${at}`, data));
      // A read of one object passes the cache by. The members take turns.
      if (size === dataBytesMax)
        for (const _ of cluster.ports)
          expect((await (await kube.request("GET", `${maps}/s${at}`)).json()).data).toEqual(data);
    }
    expect(await awaitCurrentCache("configmaps")).toBeGreaterThan(180);
  }, 300_000);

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
        const map = configMap(name, { x: textOf(someSize()) });
        if ((await kube.request("POST", maps, map)).ok) acknowledged.push(`configmap/${name}`);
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
    await awaitCurrentCache("configmaps");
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

  test.if(isThorough)(
    "an API server becomes ready over 700 Secrets of 200 kB",
    async () => {
      const data = { x: randomBytes(200_000).toString("base64") };
      for (let at = 0; at < 700; at++) {
        const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: `s${at}` }, data };
        await store("/api/v1/namespaces/default/secrets", secret);
      }
      await apiServer.kill();
      apiServer = await kube.startApiServer(cluster.etcdUrls, cluster.tls);
      expect(await awaitCurrentCache("secrets")).toBe(700);
    },
    900_000,
  );
});
