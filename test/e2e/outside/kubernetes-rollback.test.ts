import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { awaitSaved } from "../backups/saved.ts";
import { configMap, Kubernetes } from "./kubernetes.ts";

// Goal: under a running API server, one command brings deleted ConfigMaps back from a backup, and touches nothing else.

const kube = await Kubernetes.make();
afterAll(cleanUp);

test("deleted ConfigMaps come back after a compaction, and all other objects keep their later changes", async () => {
  const backup = { to: temporaryDirectory(), continuous: "200ms" };
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, history: { automatic: false }, backup });
  const client = cluster.client({ timeoutMs: 60_000 });
  await kube.startApiServer(cluster.etcdUrls, undefined);
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "s" } };
  await kube.create(...["a", "b", "kept"].map((name) => configMap(name, { x: name })), secret);
  const good = await client.put("mark", "");
  await awaitSaved(client, good);
  const objects = async (query = "") => {
    const { items } = await (
      await kube.request("GET", `/api/v1/namespaces/default/configmaps${query}`)
    ).json();
    return Object.fromEntries(
      items.map(({ metadata: { name, uid, labels }, data }) => [name, { uid, labels, data }]),
    );
  };
  const { a, b } = await objects();

  await kube.kubectl("delete configmap a b");
  await kube.kubectl("label configmap/kept secret/s later=yes");
  await kube.create(configMap("new"));
  await awaitSaved(client, await client.compact());
  const [later, laterSecret] = [await objects(), await kube.kubectl("get secret s -o json")];
  const line = [
    "rollback",
    "--prefix",
    "/registry/configmaps/",
    "--to",
    `${good}`,
    "--only-deleted",
    "--yes",
  ];
  expect((await cluster.cli(line)).code).toBe(4);
  expect(await cluster.cli([...line, "--backup", backup.to])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("rolled back 2 keys"),
  });

  expect(await objects()).toEqual({ ...later, a, b });
  expect([later.kept.labels, await kube.kubectl("get secret s -o json")]).toEqual([
    { later: "yes" },
    laterSecret,
  ]);
  await until("the API server's cache has them", async () => "b" in (await objects("?resourceVersion=0")));
  await kube.kubectl("label configmap a works=again");
}, 600_000);
