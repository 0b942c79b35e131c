import { afterAll, beforeAll, expect, test } from "bun:test";
import { renameSync } from "node:fs";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { configMap, Kubernetes } from "../kubernetes.ts";
import { outputOf } from "../programs.ts";
import { connectMachines, etcdctl, filesOf, machines } from "./control-plane.ts";
import { assertIsolated } from "./isolation.ts";

assertIsolated();
afterAll(cleanUp);

const { ETCDUTL } = process.env;
const [first, second, third] = machines;
let kube, apiServer;

const members = async () =>
  (await etcdctl("member list"))
    .trim()
    .split("\n")
    .map((line) => line.split(", "));
const maps = () => kube.kubectl("get configmaps -o name");

async function expectVoters(...wanted) {
  expect((await members()).map((row) => row.slice(1)).sort()).toEqual(
    wanted.map(({ name, peerUrl, url }) => ["started", name, peerUrl, url, "false"]),
  );
}

beforeAll(async () => {
  await connectMachines();
  kube = await Kubernetes.make();
});

test("the first static pod passes its probes, and carries an API server", async () => {
  await first.kubeadm(["certs all", "etcd local"]);
  first.startPod();
  await first.healthy();
  apiServer = await kube.startApiServer(first.url, filesOf("apiserver-etcd-client"));
  await kube.create(configMap("alone"));
  await expectVoters(first);
});

test("two machines join as learners, and are promoted", async () => {
  for (const machine of [second, third]) await machine.join();
  await expectVoters(...machines);
  expect(await etcdctl("get --keys-only --prefix /registry/configmaps/default", third)).toContain("alone");
});

test("the first pod restarts as one of three, although its manifest lists only itself", async () => {
  await first.pod.kill();
  await etcdctl("put meanwhile 1", second);
  first.startPod();
  await first.healthy();
  expect(await etcdctl("get meanwhile")).toBe("meanwhile\n1\n");
  await expectVoters(...machines);
});

test("etcdutl restores a snapshot under the same three manifests", async () => {
  const snapshot = `${temporaryDirectory()}/etcd.db`;
  await etcdctl(`snapshot save ${snapshot}`);
  await until("the API server has reconnected", () => maps().catch(() => false), 60_000);
  await kube.create(configMap("too-late"));
  await apiServer.kill();
  await Promise.all(machines.map(({ pod }) => pod.kill("SIGTERM")));
  for (const machine of machines) {
    renameSync(`${machine.directory}/lib/etcd`, `${machine.directory}/lib/etcd.old`);
    const flags = [
      `--name=${machine.name}`,
      `--initial-advertise-peer-urls=${machine.peerUrl}`,
      `--initial-cluster=${machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`)}`,
    ];
    await outputOf(
      machine.inside(ETCDUTL, "snapshot", "restore", snapshot, "--data-dir=/var/lib/etcd", ...flags),
    );
    machine.startPod();
  }
  for (const machine of machines) await machine.healthy();
  await expectVoters(...machines);
  apiServer = await kube.startApiServer(first.url, filesOf("apiserver-etcd-client"));
  expect(await maps()).toBe("configmap/alone\n");
});

test("two machines find their members by their peer URLs, and leave", async () => {
  for (const machine of [third, second]) {
    const [id] = (await members()).find((row) => row[3] === machine.peerUrl);
    await etcdctl(`member remove ${id}`);
    await machine.pod.kill("SIGTERM");
  }
  await expectVoters(first);
  await first.healthy();
  await kube.create(configMap("last"));
  expect(await maps()).toBe("configmap/alone\nconfigmap/last\n");
});
