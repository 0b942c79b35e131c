// Goal: the manual's recipe moves kubeadm's stacked etcd to a second static pod.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { configMap, Kubernetes } from "../kubernetes.ts";
import { outputOf } from "../programs.ts";
import { connectMachines, etcdctl, filesOf, machines } from "./control-plane.ts";
import { assertIsolated } from "./isolation.ts";

assertIsolated();
afterAll(cleanUp);

const { ETCD } = process.env;
const manual = readFileSync(join(import.meta.dir, "../../../../docs/reference/migration.md"), "utf8");
const { env } = parse(/```yaml\n(env:[^`]+)```/.exec(manual)[1]);
const [first, second, third] = machines;
const atKvraft = { url: `https://${first.ip}:2479` };
const etcdPods = [];
let kube, apiServer;

const maps = () => kube.kubectl("get configmaps -o name");

function standby(words) {
  const { ca, cert, key } = filesOf("etcd/healthcheck-client");
  const access = ["-e", `${first.ip}:2479`, "--cacert", ca, "--cert", cert, "--key", key];
  return outputOf([binary, ...access, ...words.split(" ")]);
}

function writeManifest(machine, variables) {
  const all = machines.map(({ name, ip }) => `${name}=https://${ip}:2480`);
  const pod = parse(
    readFileSync(machine.manifestPath("etcd"), "utf8")
      .replaceAll("/var/lib/etcd", "/var/lib/kvraft")
      .replaceAll(/\b23(79|80|81)\b/g, "24$1")
      .replace(/(--initial-cluster=).*/, `$1${all}`)
      .replace("--initial-cluster-state=existing", "--initial-cluster-state=new"),
  );
  const { startupProbe, ...container } = pod.spec.containers[0];
  expect(startupProbe.failureThreshold * startupProbe.periodSeconds).toBe(240);
  pod.spec.containers = [{ ...container, env: variables }];
  writeFileSync(machine.manifestPath("kvraft"), stringify(pod));
}

beforeAll(async () => {
  await connectMachines();
  kube = await Kubernetes.make();
  await first.kubeadm(["certs all", "etcd local"]);
  first.startPod("etcd", ETCD);
  await first.healthy();
  for (const machine of [second, third]) await machine.join(ETCD);
  etcdPods.push(...machines.map(({ pod }) => pod));
  apiServer = await kube.startApiServer(first.url, filesOf("apiserver-etcd-client"));
  await kube.create(configMap("at-etcd"));
});

test("the second pods pass their probes, and have etcd's keys", async () => {
  for (const machine of machines) {
    writeManifest(machine, env);
    machine.startPod("kvraft");
    await until("it is alive, also before the seed", () => machine.passes("livenessProbe"));
  }
  for (const machine of machines) await machine.healthy();
  await standby("health --wait 60s");
  expect(await standby("standby verify")).toStartWith("equal:");
});

test("an API server moves, and etcd gets its writes", async () => {
  await apiServer.kill();
  apiServer = await kube.startApiServer(atKvraft.url, filesOf("apiserver-etcd-client"));
  await kube.create(configMap("forwarded"));
  expect(await etcdctl("get --keys-only --prefix /registry/configmaps/default")).toContain("forwarded");
});

test("it goes on after the promotion, and without etcd", async () => {
  expect(await standby("standby promote --yes")).toContain("promoted");
  await kube.create(configMap("promoted"));
  await Promise.all(etcdPods.map((pod) => pod.kill()));
  expect(await standby("standby detach")).toContain("detached");
  for (const machine of machines) {
    await machine.pod.kill("SIGTERM");
    writeManifest(machine, []);
    machine.startPod("kvraft");
    await machine.healthy();
  }
  expect(await etcdctl("get --keys-only --prefix /registry/configmaps/default", atKvraft)).toContain(
    "promoted",
  );
  await until("the API server has reconnected", () => maps().catch(() => false));
  expect(await maps()).toBe("configmap/at-etcd\nconfigmap/forwarded\nconfigmap/promoted\n");
});
