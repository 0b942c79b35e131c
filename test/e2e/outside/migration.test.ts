import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { configMap, Kubernetes, thingDefinition } from "./kubernetes.ts";
import { goProgram, outputOf, startEtcd } from "./programs.ts";

afterAll(cleanUp);

test("a control plane moves from a snapshot of etcd to kvraft, and shows the same objects", async () => {
  const [kube, etcdctl] = [await Kubernetes.make(), await goProgram("etcdctl")];
  await using etcd = await startEtcd();
  const kinds =
    "configmaps,secrets,deployments,namespaces,services,clusterroles,customresourcedefinitions,things";
  const objects = async () => JSON.parse(await kube.kubectl(`get ${kinds} --all-namespaces -o json`)).items;
  const first = await kube.startApiServer([etcd.url]);
  await kube.create(
    thingDefinition,
    ...Array.from({ length: 100 }, (_, at) => configMap(`c${at}`, { at: `${at}` })),
  );
  await kube.kubectl("create secret generic s --from-literal=word=Müller");
  await kube.kubectl("create deployment d --image=none");
  await kube.kubectl("label configmap c1 changed=yes");
  await kube.kubectl("delete configmap c2");
  const thing = JSON.stringify({ apiVersion: "example.com/v1", kind: "Thing", metadata: { name: "t" } });
  await until("a thing is created", async () => (await kube.try("create -f -", thing)).status === 0, 60_000);
  const before = await objects();
  await first.kill();

  const snapshot = join(temporaryDirectory(), "etcd.db");
  await outputOf([etcdctl, `--endpoints=${etcd.url}`, "snapshot", "save", snapshot]);
  await using cluster = new Cluster({ etcd: {}, history: { automatic: false } });
  for (const server of cluster.servers) {
    expect(await kvraft(["snapshot", "restore", snapshot, server.configPath])).toMatchObject({ code: 0 });
    server.start();
  }
  await cluster.awaitLeader();
  await using _second = await kube.startApiServer(cluster.etcdUrls);
  await until("the things are served", async () => (await kube.try("get things")).status === 0, 60_000);
  console.log(`${before.length} objects`);
  expect(await objects()).toEqual(before);
  await kube.kubectl("label configmap c1 changed=again --overwrite");
}, 900_000);
