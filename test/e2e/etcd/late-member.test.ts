import { afterAll, expect, test } from "bun:test";
import { TestCa } from "../../support/certificates.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "./as-etcd.ts";

// Goal: under etcd's flags, a new cluster does not need all its members at once.

afterAll(cleanUp);

async function listOf({ url }) {
  const response = await fetch(`${url}/v3/cluster/member/list`, {
    method: "POST",
    body: "{}",
    keepalive: false,
  });
  return (await response.json()).members.map(({ ID, name, peerURLs, isLearner }) => ({
    ID,
    name,
    peerURLs,
    isLearner,
  }));
}

test("two of three serve beside one with a wrong certificate, which joins under its listed id when that is mended", async () => {
  const members = planMembers(["a", "b", "c"], { peers: "https" });
  const [late, b, c] = members.toSorted((one, other) => (one.peerAddress < other.peerAddress ? -1 : 1));
  const newFlags = async () => {
    const { ca, cert, key } = await (await TestCa.make(temporaryDirectory())).server();
    return {
      "peer-cert-file": cert,
      "peer-key-file": key,
      "peer-trusted-ca-file": ca,
      "initial-cluster-token": "007",
    };
  };
  const flags = await newFlags();
  await using wrong = late.start(await newFlags());
  await using second = b.start(flags);
  await using third = c.start(flags);
  await Promise.all([second.ready(), third.ready()]);
  expect((await kvraft(["put", "a", "1", "-e", b.address])).code).toBe(0);
  const lateIn = async (member) => (await listOf(member)).find(({ name }) => name === late.name);
  const listed = await lateIn(b);
  expect(listed).toEqual({ ID: expect.any(String), name: late.name, peerURLs: [late.peerUrl] });

  await wrong.kill();
  await using mended = late.start(flags);
  await mended.ready();
  const roles = async () => (await kvraft(["member", "list", "-e", late.address])).stdout;
  await until(
    "three vote",
    async () => (await roles()).match(/\bvoter\b/g)?.length === 3,
    30_000,
    mended.log,
  );
  expect(await lateIn(late)).toEqual(listed);
  expect((await kvraft(["get", "a", "-e", late.address])).stdout.trim()).toBe("1");
});

test("an empty directory with a new token waits beside the old cluster, until that is replaced too", async () => {
  const [a, b] = planMembers(["a", "b"]);
  await using oldA = a.start();
  await using oldB = b.start();
  await Promise.all([oldA.ready(), oldB.ready()]);
  const anew = { "data-dir": "new", "initial-cluster-token": "second" };
  await oldA.kill();
  await using newA = a.start(anew);
  await newA.logs('has the cluster token "etcd-cluster", not "second"');
  await oldB.kill();
  await using newB = b.start(anew);
  await Promise.all([newA.ready(), newB.ready()]);
});
