// Goal: after a wrong command, a compaction and the loss of all machines, Kubernetes gets the moment before it back from S3.
import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { awaitSaved } from "../backups/saved.ts";
import { consoleBlocks, isExpected } from "../console-blocks.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { root } from "../page-shell.ts";
import { directoryOf, whileServing } from "../recovery/members.ts";
import { configMap, Kubernetes } from "./kubernetes.ts";
import { etcdTool, outputOf } from "./programs.ts";
import { startSeaweedFs } from "./seaweedfs.ts";

afterAll(cleanUp);

/** Runs the block of the page Recovery that restores the time `$moment`. The caller starts the members. */
async function restoreByThePage(members, env) {
  const blocks = consoleBlocks(await Bun.file(`${root}/docs/reference/recovery.md`).text(), "shell-session");
  const cluster = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`);
  const own = members.map(
    (each) =>
      `"--name ${each.name} --data-dir ${directoryOf(each)} --initial-advertise-peer-urls ${each.peerUrl}"`,
  );
  const preamble = `exec 2>&1; own=(none ${own.join(" ")})
    flags() { echo "\${own[$1]} --initial-cluster ${cluster}"; }
    member() { :; }
    kvraft() { "${binary}" "$@"; }
    etcdutl() { "${await etcdTool("etcdutl")}" "$@"; }`;
  const cwd = temporaryDirectory();
  const block = blocks.find((steps) => steps.some(({ command }) => command.includes("convert $backups")));
  for (const { command, expected } of block.filter((step) => !step.command.startsWith("etcdctl"))) {
    const output = await outputOf(["bash", "-ec", `${preamble}\n${command}`], { env, cwd });
    expect(isExpected(expected, output), output).toBe(true);
  }
}

test("the commands of the page Recovery bring back the objects of the moment before a wrong kubectl delete", async () => {
  await using store = await startSeaweedFs();
  const to = `s3://${store.bucket}/kubernetes`;
  const env = {
    ...store.environment,
    KVRAFT_BACKUP_TO: to,
    KVRAFT_BACKUP_CONTINUOUS: "1s",
    KVRAFT_BACKUP_KEEP: "1",
  };
  const [kube, members] = [await Kubernetes.make(), planMembers(["m1", "m2", "m3"])];
  const startApiServer = () =>
    kube.startApiServer(
      members.map(({ url }) => url),
      undefined,
      "--etcd-compaction-interval=2s",
    );
  const objects = async () =>
    JSON.parse(await kube.kubectl("get configmaps,secrets,namespaces,clusterroles --all-namespaces -o json"))
      .items;
  const list = async () =>
    Bun.JSONL.parse(
      (await kvraft(["snapshot", "list", to, "-o", "json"], { env: store.environment })).stdout,
    ).flatMap(({ changes = [] }) => changes);

  const makeMistake = async (client) => {
    await awaitSaved(client, 1);
    await using _ = await startApiServer();
    await kube.create(...Array.from({ length: 50 }, (_, at) => configMap(`map-${at}`, { at: `${at}` })));
    await kube.kubectl("create secret generic word --from-literal=word=Müller");
    const before = await objects();
    // The clock of a cluster may be off by a tenth of a second.
    await Bun.sleep(1_000);
    const good = new Date().toISOString();
    await Bun.sleep(1_000);
    await kube.kubectl("delete configmaps,secrets --all --wait=false");
    expect(await objects()).toHaveLength(before.length - 51);
    await awaitSaved(client, await client.compact());
    return { before, good };
  };
  const { before, good } = await whileServing(members, makeMistake, {}, env);
  expect((await list()).map(({ kind }) => kind)).toEqual(["span"]);
  const loseAll = () => members.map((member) => rmSync(directoryOf(member), { recursive: true }));

  loseAll();
  await restoreByThePage(members, { ...env, backups: to, moment: good });
  const compare = async (client) => {
    await using _ = await startApiServer();
    expect(await objects()).toEqual(before);
    await kube.create(configMap("afterwards"));
    await awaitSaved(client, await client.put("first", "1"));
  };
  await whileServing(members, compare, {}, env);

  // A second restore repeats the cluster id and the revisions. It neither continues nor removes the chain of the first.
  loseAll();
  await restoreByThePage(members, { ...env, backups: to, moment: good });
  await whileServing(members, async (client) => awaitSaved(client, await client.put("second", "1")), {}, env);
  const [first, second] = (await list()).filter(({ kind, incarnation }) => kind === "span" && incarnation);
  expect(first.clusterId).toBe(second.clusterId);
  expect(first.incarnation).not.toBe(second.incarnation);
}, 900_000);
