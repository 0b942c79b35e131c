import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { kvraft } from "../binary.ts";
import { Cluster } from "../cluster.ts";
import { atEnd, cleanUp, temporaryFolder, track } from "../processes.ts";
import { RoutedNetwork } from "../routed-network.ts";
import { until } from "../wait.ts";
import { installHelm, packChart } from "./artifacts.ts";
import { Kubernetes } from "./kubernetes.ts";
import { canContain, makeImage } from "./pods/container.ts";
import { Kubelet } from "./pods/kubelet.ts";
import { outputOf } from "./programs.ts";
import { programOf, released } from "./release-programs.ts";

// Goal: the files of ops/kubernetes give a cluster that needs no person. Method: a real API server and real controllers,
// whose own database is kvraft, and a stand-in for the kubelet. Each test begins where the one before it has ended.

afterAll(cleanUp);

const ops = join(import.meta.dir, "../../../ops/kubernetes");
const plainFile = readFileSync(join(ops, "kvraft.yml"), "utf8");
const image = /image: (.*)/.exec(plainFile)[1];
const oldImage = image.replace(/:.*/, ":0.5.0");
const names = ["kvraft-0", "kvraft-1", "kvraft-2"];
const addressOf = (name) => `${name}.members.kvraft.svc:5001`;
const statefulSet = "/apis/apps/v1/namespaces/kvraft/statefulsets/kvraft";
const machineCount = 6;

function makeNetwork() {
  if (Bun.which("ip") === null || process.getuid?.() !== 0 || !canContain()) return undefined;
  try {
    const network = new RoutedNetwork(`kvp${process.pid}`, 1 + (process.pid % 250), machineCount);
    atEnd(() => network.close());
    return network;
  } catch {
    return undefined;
  }
}

const network = makeNetwork();
if (network === undefined)
  process.stdout.write("Skipped: the StatefulSet; its pods need root and iproute2\n");

describe.skipIf(network === undefined)("the StatefulSet", () => {
  let kube, kubelet, writer, reading;
  let written = "";
  const acknowledged = () => written.split("\n").slice(0, -1);
  const kubectl = (words, stdin) => kube.kubectl(`-n kvraft ${words}`, stdin);
  const ask = (name, path) => kubelet.get(name, { port: "http", path });

  function eventually(what, isSo, everyMs = 250) {
    const check = async () => {
      expect(kubelet.troubles).toEqual([]);
      return (await isSo()) || Bun.sleep(everyMs);
    };
    return until(what, check, 300_000, () => kubelet.logs);
  }

  const membersAt = (name) =>
    eventually(`${name} lists the members`, async () => {
      const { status, text } = await ask(name, "/v1/members");
      return status === 200 && JSON.parse(text);
    });
  const idsOf = ({ members }) => Object.fromEntries(members.map(({ name, nodeId }) => [name, nodeId]));

  /** Waits until all pods have the newest template and are Ready, and writes go on. Returns the list of members. */
  async function settled() {
    await eventually("all pods are Ready", async () => {
      const { metadata, status } = await (await kube.request("GET", statefulSet)).json();
      const isDone =
        status.observedGeneration === metadata.generation &&
        status.updatedReplicas === 3 &&
        status.readyReplicas === 3;
      return isDone && names.every((name) => kubelet.pods.get(name)?.isReady);
    });
    const count = acknowledged().length;
    if (writer !== undefined) await eventually("writes go on", () => acknowledged().length > count + 10);
    return eventually("the members are three voters", async () => {
      const list = await membersAt(names[0]);
      const roles = list.members.map(({ role }) => role);
      return roles.join() === "voter,voter,voter" && list.leaderId !== "" && list;
    });
  }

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
    kube = await Kubernetes.make();
    const database = await Cluster.start({ nodes: 1, etcd: {}, history: { automatic: false } });
    await kube.startApiServer(database.etcdUrls);
    kube.startControllerManager(
      "statefulset,disruption,endpointslice,pvc-protection,serviceaccount",
      "--leader-elect=false",
    );
    const images = { [image]: makeImage(), [oldImage]: makeImage(await programOf("0.5.0")) };
    kubelet = new Kubelet(kube, "kvraft", network, machineCount, images);
    const cwd = temporaryFolder();
    expect((await kvraft(["cert", "key"], { cwd })).code).toBe(0);
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await kube.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "kvraft", labels } });
    await kubectl(`create secret generic kvraft --from-file=${cwd}/certs/cluster.key`);
    await kubelet.start();
  }, 900_000);

  afterAll(() => kubelet?.stop());

  test("pods of 0.5.0 form a cluster from the plain file of 0.9.0", async () => {
    const file = await outputOf(["git", "show", `${released["0.9.0"].commit}:ops/kubernetes/kvraft.yml`]);
    await kubectl("apply -f -", file.replace(/image: .*/, `image: ${oldImage}`));
    await settled();
    expect((await kubelet.exec(names[0], "kvraft", "version")).stdout).toContain("0.5.0");
    const command = [process.execPath, join(import.meta.dir, "pods/writer.ts"), ...names.map(addressOf)];
    writer = track(Bun.spawn([...kubelet.beside, ...command], { stdin: "pipe", stderr: "inherit" }));
    reading = (async () => {
      for await (const bytes of writer.stdout) written += Buffer.from(bytes);
    })();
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
    await outputOf([await installHelm(), `--kubeconfig=${kube.config}`, ...words.split(" ").slice(1)]);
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

  test("each pod has every acknowledged write", async () => {
    await writer.stdin.end();
    expect(await writer.exited).toBe(0);
    await reading;
    writer = undefined;
    const { stdout } = await kubelet.exec(names[0], "kvraft", "list", "load/", "--keys", "--timeout=2m");
    const keys = acknowledged().sort();
    expect(stdout.split("\n").slice(0, -1)).toEqual(keys);
    for (const name of names)
      await eventually(`${name} has ${keys.length} keys`, async () => {
        const { text } = await ask(name, "/v1/kv?prefix=load/&count=1&stale=1");
        return JSON.parse(text).count === keys.length;
      });
    console.log(`${keys.length} writes were acknowledged`);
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
