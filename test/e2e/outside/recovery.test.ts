// Goal: etcd's usual recoveries bring the objects of a real Kubernetes back. CONTROL=1 runs the same steps with etcd.
import { afterAll, expect, test } from "bun:test";
import { $ } from "bun";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { consoleBlocks } from "../console-blocks.ts";
import { linkAsEtcd, planMembers } from "../etcd/as-etcd.ts";
import { root, runBlocks } from "../page-shell.ts";
import { directoryOf, serve } from "../recovery/members.ts";
import { contentOf, etcdctl } from "./etcd-snapshots.ts";
import { configMap, Kubernetes } from "./kubernetes.ts";
import { etcdTool, goProgram } from "./programs.ts";

afterAll(cleanUp);

/** What happens before the page's last example: a continuous backup begins, a key is deleted, and all machines are lost. */
const mistakeAndLoss = [
  "backups=backups; export KVRAFT_BACKUP_TO=backups KVRAFT_BACKUP_CONTINUOUS=1s",
  "kill $(jobs -p); wait; for n in 1 2 3; do member $n; done",
  "until grep -qs 'made the backup' m?.txt; do sleep 1; done",
  "etcdctl put a 2 > put.txt; sleep 1; moment=$(date -u +%FT%T.%NZ); sleep 1",
  `bad=$(etcdctl del a -w fields | awk '/"Revision"/ {print $3}')`,
  'until kvraft snapshot list backups | grep -q " to $bad "; do sleep 1; done',
  "kill $(jobs -p); wait; rm -r m[123]/member",
].map((command) => ({ command, expected: [], line: 0 }));

test("the commands of the page Recovery for etcd's tools print what it shows", async () => {
  const blocks = consoleBlocks(await Bun.file(`${root}/docs/reference/recovery.md`).text(), "shell-session");
  expect(blocks.length).toBeGreaterThan(4);
  await runBlocks(blocks.toSpliced(-1, 0, mistakeAndLoss), [
    await goProgram("etcdctl"),
    await etcdTool("etcdutl"),
  ]);
}, 900_000);

test("Kubernetes has the same objects after archives of member are unpacked, and after a survivor is forced", async () => {
  const kube = await Kubernetes.make();
  const program = process.env["CONTROL"] ? await goProgram("etcd") : linkAsEtcd();
  const members = planMembers(["a", "b", "c"], { program });
  const [a, , c] = members;
  const kinds = "configmaps,secrets,deployments,namespaces,services,clusterroles";
  const objects = async () => JSON.parse(await kube.kubectl(`get ${kinds} --all-namespaces -o json`)).items;
  let left;
  const compareAndChange = async (step, through) => {
    await using _ = await kube.startApiServer(through.map(({ url }) => url));
    if (left) expect(await objects()).toEqual(left);
    await kube.create(...Array.from({ length: 20 }, (_, at) => configMap(`${step}-${at}`, { at: `${at}` })));
    await kube.kubectl(`create secret generic ${step} --from-literal=word=Müller`);
    await kube.kubectl(`delete configmap ${step}-0`);
    left = await objects();
    await contentOf(c.url);
    console.log(`${step}: ${left.length} objects`);
  };
  {
    await using _ = await serve(members);
    await compareAndChange("first", members);
  }
  for (const member of members) {
    const data = directoryOf(member);
    await $`tar czf ${data}.tgz -C ${data} member && rm -r ${data} && mkdir ${data} && tar xzf ${data}.tgz -C ${data}`;
  }
  {
    await using _ = await serve(members);
    await compareAndChange("unpacked", members);
  }
  await $`rm -r ${directoryOf(a)}/member`;
  await using _survivor = await serve([c], { "force-new-cluster": true });
  await until("a is added", () => etcdctl(c.url, `member add a --peer-urls=${a.peerUrl}`).catch(() => false));
  const joins = { "initial-cluster": `a=${a.peerUrl},c=${c.peerUrl}`, "initial-cluster-state": "existing" };
  await using _added = await serve([a], joins);
  await compareAndChange("forced", [a]);
}, 900_000);
