import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { planMembers } from "./as-etcd.ts";
import { GrpcClient, prefix } from "./clients.ts";

// Goal: the etcd port of a standby, and of a fenced cluster, leads its clients to the right place.

afterAll(cleanUp);

async function startSites(names, hasUsers = false) {
  const [[east], west] = [planMembers(["east"]), planMembers(names)];
  const [httpPort] = freePorts(1);
  const source = east.start({}, { KVRAFT_HTTP_LISTEN: `127.0.0.1:${httpPort}` });
  await source.ready();
  const passwordFile = join(temporaryDirectory(), "password");
  writeFileSync(passwordFile, "pw-root");
  using root = new GrpcClient(east.address);
  if (hasUsers) await root.enableUsers("mia");
  await root.call("Put", { key: "app/k" });
  const login = hasUsers && { KVRAFT_STANDBY_USER: "root", KVRAFT_STANDBY_PASSWORDFILE: passwordFile };
  const standbys = west.map((member) =>
    member.start({}, { KVRAFT_STANDBY_OF: `kvraft://${east.address}`, ...login }),
  );
  await Promise.all(standbys.map((server) => server.ready()));
  return {
    ...{ east, west, source, httpUrl: `http://127.0.0.1:${httpPort}` },
    [Symbol.asyncDispose]: () => Promise.all([source, ...standbys].map((server) => server.kill())),
  };
}

test("a standby names its source, and answers all that needs no source while that is away", async () => {
  await using sites = await startSites(["a", "b", "c"], true);
  using stack = new DisposableStack();
  const clients = sites.west.map(({ address }) => stack.use(new GrpcClient(address)));
  for (const client of clients) {
    await client.logIn("mia");
    expect((await client.call("Range", prefix("app"))).count).toBe(1n);
    await expect(client.call("Put", { key: "app/k" })).rejects.toMatchObject({
      code: 9,
      message: expect.stringContaining(`write to its source kvraft://${sites.east.address}`),
    });
  }

  // A source that hangs keeps the linearizable reads waiting beside the other calls.
  sites.source.child.kill("SIGSTOP");
  const reads = clients.flatMap((client) =>
    [1, 2].map(() => client.call("Range", prefix("app")).catch(({ code }) => code)),
  );
  for (const [at, client] of clients.entries()) {
    await client.logIn("root");
    expect((await client.call("MemberList", { linearizable: true })).members).toHaveLength(3);
    expect((await client.call("Range", { ...prefix("app"), serializable: true })).count).toBe(1n);
    await client.call("Status");
    await client.watch(prefix("app"));
    expect((await fetch(`${sites.west[at].url}/readyz`)).status).toBe(200);
  }
  expect(new Set(await Promise.all(reads))).toEqual(new Set([14]));
});

test("a fenced cluster ends its streams, is not ready, and names its successor", async () => {
  await using sites = await startSites(["west"]);
  const [{ east, httpUrl }, [west]] = [sites, sites.west];
  using old = new GrpcClient(east.address);
  const { ID } = await old.call("LeaseGrant", { TTL: 60 });
  const { key } = await old.call("Lock", { name: "l", lease: ID });
  const streams = [
    await old.watch(prefix("app")),
    old.open("LeaseKeepAlive", { ID }),
    old.open("Observe", { name: "l" }),
  ];
  for (const stream of streams) await stream.response(0);
  expect(await kvraft(["-e", west.address, "standby", "promote", "--yes"])).toMatchObject({ code: 0 });
  for (const { ended } of streams) expect((await ended).code).toBe(14);

  for (const url of [east.url, httpUrl]) expect((await fetch(`${url}/readyz`)).status).toBe(503);
  expect((await fetch(`${east.url}/livez`)).status).toBe(200);
  const answer = await fetch(`${east.url}/v3/kv/put`, { method: "POST", body: '{"key":"aw=="}' });
  expect([answer.status, await answer.json()]).toMatchObject([
    503,
    { code: 14, message: expect.stringContaining(west.address) },
  ]);
  using moved = new GrpcClient(west.address);
  expect((await moved.call("LeaseTimeToLive", { ID, keys: true })).keys).toEqual([key]);
});

test("a kvraft that is named as if it were etcd is followed, and its promotion is refused with the way out", async () => {
  const [[east], [west]] = [planMembers(["east"]), planMembers(["west"])];
  await using source = east.start();
  await source.ready();
  await using standby = west.start({}, { KVRAFT_STANDBY_OF: east.url, KVRAFT_STANDBY_FORWARD: "true" });
  await standby.ready();
  using client = new GrpcClient(west.address);
  await client.call("Put", { key: "k", value: "forwarded" });
  expect((await kvraft(["-e", east.address, "get", "k"])).stdout).toBe("forwarded\n");
  const { code, stderr } = await kvraft(["-e", west.address, "standby", "promote", "--yes"]);
  expect([code, stderr]).toEqual([4, expect.stringContaining("name it by kvraft:// in standby.of")]);
  await client.call("Put", { key: "k" });
});
