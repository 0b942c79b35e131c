import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../cluster.ts";
import { cleanUp } from "../processes.ts";
import { packChart, parentChart } from "./artifacts.ts";
import { Kubernetes } from "./kubernetes.ts";
import { makeImage } from "./pods/container.ts";
import { makeNetwork, Site } from "./pods/site.ts";
import { outputOf } from "./programs.ts";
import { programOf, released } from "./release-programs.ts";

// Goal: the manifests and the chart give a cluster that needs no person. Method: a real API server and real controllers,
// whose own database is kvraft, and a stand-in for the kubelet. Each test begins where the one before it has ended.

afterAll(cleanUp);

const ops = join(import.meta.dir, "../../../ops/kubernetes");
const plainFile = readFileSync(join(ops, "kvraft.yml"), "utf8");
const image = /image: (.*)/.exec(plainFile)[1];
const oldImage = image.replace(/:.*/, ":0.5.0");
const names = ["kvraft-0", "kvraft-1", "kvraft-2"];
const repository = image.replace(/:.*/, "");

const network = makeNetwork();
if (network === undefined)
  process.stdout.write("Skipped: the StatefulSet; its pods need root and iproute2\n");

let kube, images;

beforeAll(async () => {
  if (network === undefined) return;
  kube = await Kubernetes.make();
  const database = await Cluster.start({ nodes: 1, etcd: {}, history: { automatic: false } });
  await kube.startApiServer(database.etcdUrls);
  kube.startControllerManager(
    "statefulset,disruption,endpointslice,pvc-protection,serviceaccount,garbagecollector",
    "--leader-elect=false",
  );
  images = { [image]: makeImage(), [oldImage]: makeImage(await programOf("0.5.0")) };
}, 900_000);

describe.skipIf(network === undefined)("the StatefulSet", () => {
  let site, kubelet;
  const kubectl = (words, stdin) => site.kubectl(words, stdin);
  const eventually = (what, isSo, everyMs) => site.eventually(what, isSo, everyMs);
  const settled = (count) => site.settled(count);
  const ask = (name, path) => kubelet.get(name, { port: "http", path });

  const membersAt = (name) =>
    eventually(`${name} lists the members`, async () => {
      const { status, text } = await ask(name, "/v1/members");
      return status === 200 && JSON.parse(text);
    });
  const idsOf = ({ members }) => Object.fromEntries(members.map(({ name, nodeId }) => [name, nodeId]));

  const leaderOf = ({ members, leaderId }) => members.find(({ nodeId }) => nodeId === leaderId).name;

  /** Returns when the pod's successor has a process. */
  async function deletePod(name, { withVolume = false } = {}) {
    const { uid } = kubelet.pods.get(name);
    await kubectl(`delete --wait=false ${withVolume ? `pvc/data-${name} ` : ""}pod/${name}`);
    await eventually(`${name} runs again`, () => (kubelet.pods.get(name)?.uid ?? uid) !== uid, 0);
  }

  /** Asks whether a node could be drained of this pod now. */
  async function mayEvict(name) {
    const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name } };
    const path = `/api/v1/namespaces/kvraft/pods/${name}/eviction?dryRun=All`;
    const { status } = await kube.request("POST", path, eviction);
    expect([201, 429]).toContain(status);
    return status === 201;
  }

  beforeAll(async () => {
    site = new Site(kube, "kvraft", network, images);
    kubelet = site.kubelet;
    await site.start();
  });

  afterAll(() => kubelet?.stop());

  test("pods of 0.5.0 form a cluster from the plain file of 0.9.0", async () => {
    const file = await outputOf(["git", "show", `${released["0.9.0"].commit}:ops/kubernetes/kvraft.yml`]);
    await kubectl("apply -f -", file.replace(/image: .*/, `image: ${oldImage}`));
    await settled();
    expect((await kubelet.exec(names[0], "kvraft", "version")).stdout).toContain("0.5.0");
    site.startWriter();
  });

  test("the overlay upgrades them under load, and the level rises", async () => {
    const ids = idsOf(await settled());
    await kubectl(`apply -k ${ops}`);
    expect(idsOf(await settled())).toEqual(ids);
    await eventually("the level is above that of 0.5.0", async () => {
      const { stdout } = await kubelet.exec(names[0], "kvraft", "status", "-o", "json");
      return Number(/"level":(\d+)/.exec(stdout)?.[1]) > 4;
    });
  });

  test("Helm takes the cluster over as the manual says, and restarts no pod", async () => {
    const pods = () => kubectl("get pods -o jsonpath={.items[*].metadata.uid}");
    const before = await pods();
    const [line] = /^helm .*--take-ownership.*/m.exec(readFileSync("docs/reference/deployment.md", "utf8"));
    const words = line.replace(/\S+\.tgz/, await packChart()).replace("REGISTRY", image.split("/")[0]);
    await site.shell(words);
    expect(await kubectl("get statefulset/kvraft --show-labels")).toContain("managed-by=Helm");
    await settled();
    expect(await pods()).toBe(before);
  });

  test("a deleted leader is the same member again, also at a new address", async () => {
    const before = await settled();
    await deletePod(leaderOf(before));
    const name = leaderOf(await settled());
    const { address } = kubelet.pods.get(name);
    kubelet.move(name);
    await deletePod(name);
    expect(idsOf(await settled())).toEqual(idsOf(before));
    expect(kubelet.pods.get(name).address).not.toBe(address);
  });

  test("a leader that loses its volume replaces its member, and says that it is ready only then", async () => {
    const before = await settled();
    const name = leaderOf(before);
    await deletePod(name, { withVolume: true });
    await eventually(`${name} is ready`, async () => (await ask(name, "/readyz")).status === 200, 0);
    expect((await membersAt(name)).members.map(({ role }) => role)).not.toContain("learner");
    const ids = idsOf(await settled());
    expect(names.filter((each) => ids[each] !== idsOf(before)[each])).toEqual([name]);
  });

  test("while the leader cannot reach a learner, that is not Ready, and no voter may be evicted", async () => {
    const before = await settled();
    const leader = leaderOf(before);
    const name = names.find((each) => each !== leader);
    await eventually("a voter may be evicted", () => mayEvict(leader));
    kubelet.areNamesStale = true;
    kubelet.move(name);
    await deletePod(name, { withVolume: true });
    const hasLearner = async () => (await membersAt(leader)).members.some(({ role }) => role === "learner");
    await eventually("a learner has joined", hasLearner);
    await eventually("its probes run", () => kubelet.pods.get(name).isStarted);
    expect((await ask(name, "/readyz")).status).toBe(503);
    await eventually("no voter may be evicted", async () => !(await mayEvict(leader)));
    expect([kubelet.pods.get(name).isReady, await hasLearner()]).toEqual([false, true]);
    kubelet.areNamesStale = false;
    expect(idsOf(await settled())[name]).not.toBe(idsOf(before)[name]);
    await eventually("a voter may be evicted again", () => mayEvict(leader));
  });

  test("an upgrade that would rename the StatefulSet is refused", async () => {
    const renaming = site.helm(
      `upgrade kvraft ${await packChart()} --reuse-values --set fullnameOverride=db`,
    );
    await expect(renaming).rejects.toThrow("set fullnameOverride to kvraft");
  });

  test("each pod has every acknowledged write", async () => {
    const keys = await site.stopWriter();
    for (const name of names)
      await eventually(`${name} has ${keys.length} keys`, async () => {
        const { text } = await ask(name, "/v1/kv?prefix=load/&count=1&stale=1");
        return JSON.parse(text).count === keys.length;
      });
  });

  test("three empty volumes wait for kvraft form", async () => {
    const { clusterId } = await settled();
    await kubectl("scale statefulset kvraft --replicas=0");
    await eventually("no pod runs", () => kubelet.pods.size === 0);
    await kubectl("delete pvc --all");
    await kubectl(`apply -k ${ops}`);
    await eventually("all pods wait", async () => {
      if (kubelet.pods.size < 3) return false;
      const answers = await Promise.all(names.map((name) => ask(name, "/readyz")));
      return answers.every(({ status, text }) => status === 503 && text.includes("kvraft form"));
    });
    const formed = await kubelet.exec(names[0], "kvraft", "form", "--timeout", "2m");
    expect(formed).toMatchObject({ status: 0, stdout: expect.stringContaining("is formed") });
    expect((await settled()).clusterId).not.toBe(clusterId);
  });
});

const ipv6Network = network && makeNetwork(6);
if (network !== undefined && ipv6Network === undefined)
  process.stdout.write("Skipped: the chart as a dependency; its pods need IPv6\n");

describe.skipIf(ipv6Network === undefined)(
  "the chart as a dependency, on IPv6 and under a random user",
  () => {
    let site, chart;
    const values = {
      enabled: true,
      image: { repository },
      clusterDomain: "corp.test",
      config: { listen: "[::]:5001", http: { hosts: ["kv.example.org"] } },
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
      networkPolicy: { enabled: true },
      service: { type: "NodePort" },
    };

    beforeAll(async () => {
      chart = await parentChart();
      site = new Site(kube, "shop", ipv6Network, images);
      await site.start();
    });

    afterAll(() => site?.kubelet.stop());

    test("the API server accepts a drill", async () => {
      const drill = { backup: { keySecret: "key" }, restore: { from: "s3://bucket/prefix" } };
      const objects = await site.helm(`template shop ${chart}`, { kvraft: { ...values, ...drill } });
      expect(await site.kubectl("apply --dry-run=server --warnings-as-errors -f -", objects)).toContain(
        "statefulset",
      );
    });

    test("the pods form a cluster, and answer under the Service's name and the added one", async () => {
      await site.helm(`install shop ${chart}`, { kvraft: values });
      await site.form(3);
      await site.settled();
      const [pod] = site.podNames(1);
      expect((await site.kubelet.exec(pod, "id", "-u")).stdout).toBe("1000650000\n");
      const statusAs = async (value) =>
        (
          await site.kubelet.get(pod, {
            port: "http",
            path: "/v1/members",
            httpHeaders: [{ name: "Host", value }],
          })
        ).status;
      const hosts = ["shop-kvraft-http.shop.svc.corp.test", "kv.example.org", "other.example.org"];
      expect(await Promise.all(hosts.map(statusAs))).toEqual([200, 200, 403]);
    });
  },
);
