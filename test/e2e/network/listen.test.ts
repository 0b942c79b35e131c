import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { ByteWriter } from "../../../src/lib/codec.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { statusOf } from "../../../src/wire/result-status.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { atEnd, cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { FrameProxy } from "../proxy.ts";

// Goal: a server can listen at another address than its `ip` and `port`, and the cluster never tells anyone the
// any-address (0.0.0.0). Method: a proxy stands before each server, like a forwarded port.

let cluster: Cluster;
const proxies: FrameProxy[] = [];

beforeAll(async () => {
  cluster = new Cluster({ timings: steadyTimings });
  const prng = new Prng(1);
  for (const port of cluster.ports) proxies.push(new FrameProxy(port, prng.fork()));
  atEnd(() => {
    for (const proxy of proxies) proxy.close();
  });
  const servers = proxies.map(({ port }) => ({ ip: "127.0.0.1", port }));
  for (const [me, server] of cluster.servers.entries()) {
    const config = { me, servers, listen: cluster.address(me), dataDir: cluster.dataDir(me) };
    writeFileSync(server.configPath, JSON.stringify(config));
    server.start();
  }
  await cluster.awaitLeader();
});

afterAll(cleanUp);

test("a cluster forms, changes its leader, and shows the addresses where its servers are found, not where they listen", async () => {
  const leader = await cluster.awaitLeader();
  for (const [index, { port }] of proxies.entries())
    expect(cluster.logOf(index)).toContain(
      `listens on ${cluster.address(index)}, and is found at 127.0.0.1:${port}`,
    );
  await cluster.kill9(leader);
  await cluster.client({ timeoutMs: 20_000 }).put("still", "found");
  cluster.restart(leader);
  await cluster.awaitCaughtUp(leader);
  const told = (await cluster.client({ timeoutMs: 20_000 }).members()).members.map(({ address }) => address);
  expect(told.sort()).toEqual(proxies.map(({ port }) => `127.0.0.1:${port}`).sort());
  // The client learns the other servers from the first one, and can connect to their addresses.
  const put = await cluster.cli(["-e", told[0]!, "get", "still"]);
  expect(put).toMatchObject({ code: 0, stdout: "found\n" });
});

/** Makes a connection to server `index` that says hello with these fields. */
function endWith(index: number, fields: { nodeId: string; clusterId: string; address: string }): ClientEnd {
  const start = { boot: { number: 1, id: "00000000000000fe" }, term: 0, index: 0 };
  const hello = makeHello({ ...fields, role: "peer", purpose: "control", start, level: supportedLevel });
  return dial(index, hello);
}

function dial(index: number, hello: ReturnType<typeof makeHello>): ClientEnd {
  const address = { host: "127.0.0.1", port: cluster.ports[index]! };
  const end = new ClientEnd({ clock: new BunClock(), net: new BunNet() }, address, hello);
  atEnd(() => end.close());
  return end;
}

const strangerId = "00000000000000fd";
const everywhere = ["0.0.0.0:7001", "[::]:7001", "[0:0::0]:7001", "[::ffff:0.0.0.0]:7001"];

test("a node whose hello names the any-address is refused, with a text that tells how to correct it", async () => {
  const [node] = (await cluster.client({ timeoutMs: 10_000 }).members()).members;
  for (const address of everywhere) {
    for (const nodeId of [strangerId, node!.nodeId]) {
      const end = endWith(0, { nodeId, clusterId: await clusterId(), address });
      const answer = await end.call(method.status, (body: ByteWriter) => encodeRequestHead(body, 2000), 2000);
      expect(answer).toMatchObject({ ok: false });
      expect(String((answer as { text: string }).text)).toContain(
        `Other nodes cannot find node ${nodeId} at ${address}; set its ip`,
      );
    }
  }
});

test("a server that asks to join with the any-address is refused, and no member is added", async () => {
  const hello = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" });
  const leader = await cluster.awaitLeader();
  const end = dial(leader, hello);
  for (const address of everywhere) {
    const write = (body: ByteWriter) => {
      encodeRequestHead(body, 2000);
      adminCalls.join.request.write(body, { nodeId: strangerId, address });
    };
    const answer = await end.call(method.join, write, 2000);
    expect(answer.ok && statusOf(answer.body[0]!)).toBe("ErrMembers");
  }
  const { members } = await cluster.client({ timeoutMs: 10_000 }).members();
  expect(members.length).toBe(3);
});

test("a server whose ip or --join is the any-address ends with status 2, and names the setting listen", async () => {
  const index = cluster.add();
  const { configPath } = cluster.servers[index]!;
  const port = cluster.ports[index]!;
  const servers = [{ ip: "0.0.0.0", port }];
  writeFileSync(configPath, JSON.stringify({ me: 0, servers, dataDir: cluster.dataDir(index) }));
  const any = await cluster.cli(["server", configPath]);
  expect(any.code).toBe(2);
  expect(any.stderr).toContain("listen");
  cluster.configure(index);
  const joining = await cluster.cli(["server", configPath, "--join", "0.0.0.0:7001"]);
  expect(joining.code).toBe(2);
  expect(joining.stderr).toContain('--join is "0.0.0.0:7001"');
});

async function clusterId(): Promise<string> {
  const end = dial(0, makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client" }));
  end.connect();
  return await until("the answer to a hello", () => end.helloReply?.clusterId);
}
