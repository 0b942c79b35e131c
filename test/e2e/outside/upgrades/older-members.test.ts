import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { programOf } from "../release-programs.ts";

afterAll(cleanUp);

test("under a leader of 0.6.0, a server with peer URLs joins, and passes etcd's calls on with their errors", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  cluster.servers[0]!.binary = await programOf("0.6.0");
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

test("top names a member of 0.6.0 as too old, and counts the others", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  cluster.servers[0].binary = await programOf("0.6.0");
  cluster.restart(0);
  await cluster.awaitLeader();
  for (const command of ["top", "du"])
    expect(await cluster.cli([command])).toMatchObject({
      code: 4,
      stderr: expect.stringContaining("older than version 0.7.0"),
    });
  cluster.join(cluster.add(), 0);
  await cluster.awaitEqual();
  const fresh = cluster.client({ pinned: true }, [cluster.ports[1]]);
  await fresh.put("new/k", "v");
  const stdout = await until("the old member's answer", async () => {
    const { stdout } = await cluster.cli(["top"]);
    return stdout.includes(`${cluster.address(0)} is not counted: it is older than version 0.7.0`) && stdout;
  });
  expect(stdout).toContain("new/k");
  expect((await fresh.usage()).keys).toBe(1);
});

test("a member of 0.9.0 without a quorum answers stale reads of ranges, with their age", async () => {
  await using cluster = new Cluster({ nodes: 2 });
  for (const server of cluster.servers) server.binary = await programOf("0.9.0");
  for (const index of [0, 1]) cluster.restart(index);
  await cluster.awaitLeader();
  const keys = Array.from({ length: 8 }, (_, at) => `k${at}`);
  await cluster.client().batch(keys.map((key) => ({ type: "put", key, value: "x".repeat(100_000) })));
  await cluster.awaitEqual();
  await cluster.servers[0].kill9();
  const { code, stdout, stderr } = await cluster.cli(["export", "--stale", "--format", "json"]);
  expect([code, Object.keys(JSON.parse(stdout))]).toEqual([0, keys]);
  expect(stderr).toMatch(/^this answer is .*, and is of revision 2\n$/);
});
