import { afterAll, expect, test } from "bun:test";
import { rmSync, symlinkSync } from "node:fs";
import { resolve } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { contentOf, etcdctl, etcdutlRestore, newPath, startEtcdByMistake } from "./etcd-snapshots.ts";
import { configMap, Kubernetes } from "./kubernetes.ts";
import { background, goProgram } from "./programs.ts";

afterAll(cleanUp);

/** Three members, whose command lines stay the same under both programs. */
function layOut() {
  const urls = freePorts(6).map((port) => `http://127.0.0.1:${port}`);
  const peerUrls = urls.splice(3);
  return urls.map((url, at) => {
    const dataDir = newPath("data");
    const identity = [
      `--name=Node${at}`,
      `--initial-advertise-peer-urls=${peerUrls[at]}`,
      `--initial-cluster=${peerUrls.map((each, index) => `Node${index}=${each}`)}`,
    ];
    const flags = [
      ...identity,
      `--data-dir=${dataDir}`,
      `--listen-peer-urls=${peerUrls[at]}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
    ];
    return { url, dataDir, identity, flags };
  });
}

test("Kubernetes moves from etcd to kvraft and back with the same objects, and no revision falls", async () => {
  const [kube, real, ours, members] = [
    await Kubernetes.make(),
    await goProgram("etcd"),
    newPath("etcd"),
    layOut(),
  ];
  symlinkSync(resolve(binary), ours);
  const urls = members.map(({ url }) => url);
  const kinds = "configmaps,secrets,deployments,namespaces,services,clusterroles,events";
  const objects = async () => JSON.parse(await kube.kubectl(`get ${kinds} --all-namespaces -o json`)).items;
  const memberList = () => etcdctl(urls[0], "member list");
  let left;
  for (const [stay, program] of [real, ours, real].entries()) {
    await using running = new AsyncDisposableStack();
    const servers = members.map(({ flags }) => running.use(background([program, ...flags])));
    const logs = () => servers.map(({ log }) => log().slice(-1500)).join("\n");
    await until(
      "all are healthy",
      () =>
        etcdctl(urls, "endpoint health").then(
          () => true,
          () => false,
        ),
      60_000,
      logs,
    );
    if (left) {
      for (const url of urls) expect(await contentOf(url)).toEqual(left.content);
      await until("the same members", async () => (await memberList()) === left.members, 30_000, logs);
    }
    const apiServer = running.use(await kube.startApiServer(urls));
    if (left) expect(await objects()).toEqual(left.objects);

    const event = {
      apiVersion: "v1",
      kind: "Event",
      metadata: { name: `e${stay}` },
      involvedObject: { namespace: "default" },
    };
    await kube.create(
      event,
      ...Array.from({ length: 30 }, (_, at) => configMap(`c${stay}-${at}`, { at: `${at}` })),
    );
    await kube.kubectl(`create secret generic s${stay} --from-literal=word=Müller`);
    await kube.kubectl(`create deployment d${stay} --image=none`);
    await kube.kubectl(`label configmap c0-9 stay=${stay} --overwrite`);
    const changed = JSON.parse(await kube.kubectl("get configmap c0-9 -o json"));
    expect(Number(changed.metadata.resourceVersion)).toBeGreaterThan(left?.content.revision ?? 0);
    await kube.kubectl(`delete configmap c0-${stay}`);
    const seen = await objects();
    await apiServer.kill();
    // This write waits for those that the API server has left under way.
    await etcdctl(urls[0], `put stay ${stay}`);
    left = { objects: seen, content: await contentOf(urls[0]), members: await memberList() };
    console.log(`${seen.length} objects, ${left.content.kvs.length} keys, revision ${left.content.revision}`);

    if (stay === 2) return;
    const snapshot = newPath();
    await etcdctl(urls[0], `snapshot save ${snapshot}`);
    await running.disposeAsync();
    for (const { dataDir, identity } of members) {
      if (program === ours) await startEtcdByMistake(dataDir, identity);
      rmSync(dataDir, { recursive: true });
      await etcdutlRestore(snapshot, dataDir, identity);
    }
  }
}, 900_000);
