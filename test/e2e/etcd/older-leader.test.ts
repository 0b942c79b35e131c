import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../cluster.ts";
import { cleanUp } from "../processes.ts";
import { unpack } from "../release-programs.ts";
import { until } from "../wait.ts";

afterAll(cleanUp);

test("under a leader of 0.6.0, a server with peer URLs joins, and passes etcd's calls on with their errors", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  cluster.servers[0]!.binary = unpack("0.6.0", cluster.folder);
  cluster.restart(0);
  await cluster.awaitLeader();
  const fresh = cluster.add();
  const peerUrls = [`http://${cluster.address(fresh)}`];
  cluster.configure(fresh, undefined, { etcd: {}, settings: { membership: { peerUrls } } });
  cluster.join(fresh, 0);
  await cluster.awaitEqual();
  const call = async (name: string, body: object): Promise<string> => {
    const url = `${cluster.etcdUrls[fresh]}/v3/cluster/member/${name}`;
    return (await fetch(url, { method: "POST", body: JSON.stringify(body) })).text();
  };
  const { members } = await cluster.client().members();
  const [old, own] = members.map(({ nodeId }) => ({ ID: `${BigInt(`0x${nodeId}`)}` }));
  expect(await call("remove", old!)).toContain(
    "etcdserver: re-configuration failed due to not enough started members",
  );
  expect(await call("add", { peerURLs: [cluster.etcdUrls[0]] })).toContain(
    "upgrade the members that are too old",
  );
  await until("the promotion", async () => (await call("promote", own!)).includes(peerUrls[0]!));
  expect((await cluster.client().members()).members.map(({ role }) => role)).toEqual(["voter", "voter"]);
});
