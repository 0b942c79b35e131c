import { afterAll, expect, test } from "bun:test";
import { topLines } from "../../../src/cli/status/top-lines.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { etcd3Of, GrpcClient, prefix } from "../etcd/clients.ts";
import { startWithHttp } from "../http-cluster.ts";
import { Terminal } from "../terminal.ts";

// Goal: `kvraft top` and `kvraft du` serve a terminal and a script, with any keys and protocols.

afterAll(cleanUp);

test("requests and events of the HTTP port and of the etcd port count once, with their bytes", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  const [url] = await startWithHttp(cluster);
  using etcd = etcd3Of(cluster);
  const value = "v".repeat(200_000);
  const http = async (path, method = "GET", body = undefined) =>
    (await fetch(`${url}/v1/${path}`, { method, body })).text();
  const watcher = await etcd.watch().prefix("etcd/").create();
  const stop = new AbortController();
  (await fetch(`${url}/v1/watch?prefix=http/`, { signal: stop.signal })).text().catch(() => {});
  await etcd.put("etcd/a").value(value);
  await etcd.if("etcd/b", "Create", "==", 0).then(etcd.put("etcd/b").value("")).commit();
  await etcd.getAll().prefix("etcd/");
  await http("kv/http/a", "PUT", value);
  await http("txn", "POST", '{"then":[{"type":"put","key":"http/b","value":""}]}');
  await http("kv?prefix=http/");
  const { prefixes, clients } = await until("all events", async () => {
    const activity = JSON.parse(await http("activity"));
    return activity.total.eventsPerSecond >= activity.total.writesPerSecond && activity;
  });
  expect(prefixes.map(({ prefix }) => prefix).sort()).toEqual(["etcd/", "http/"]);
  expect(clients.map(({ protocol }) => protocol).sort()).toEqual(["etcd", "http"]);
  for (const row of [...prefixes, ...clients]) {
    const rates = [row.writesPerSecond, row.eventsPerSecond, row.bytesPerSecond / value.length];
    expect(rates.map((rate) => Math.round(rate / row.readsPerSecond))).toEqual([2, 2, 3]);
  }
  expect(JSON.parse(await http("usage?prefix=etcd/"))).toMatchObject({ keys: 2, liveBytes: 200_012 });
  stop.abort();
  await watcher.cancel();
});

test("calls for leases and locks count as reads or writes on every port, and top names who asks for leases", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  const [url] = await startWithHttp(cluster);
  const client = cluster.client({ timeoutMs: 30_000 });
  const http = async (method, path) => (await fetch(`${url}/v1/${path}`, { method })).json();
  const etcd = async (path, body) =>
    (await fetch(`${cluster.etcdUrls[0]}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })).json();

  const { id } = await http("POST", "leases?ttl=1h");
  await http("POST", `leases/${id}/renew`);
  for (const method of ["POST", "DELETE"]) await http(method, `locks/http?lease=${id}`);
  for (const method of ["GET", "DELETE"]) await http(method, `leases/${id}`);

  const { ID } = await etcd("lease/grant", { TTL: 3600 });
  await etcd("lock/unlock", { key: (await etcd("lock/lock", { name: btoa("etcd"), lease: ID })).key });
  for (const call of ["keepalive", "timetolive", "revoke"]) await etcd(`lease/${call}`, { ID });

  const lease = await client.leases.grant({ ttlMs: 3_600_000 });
  await client.leases.renew(lease);
  await Array.fromAsync(client.leases.list());
  await client.leases.revoke(lease);

  const { clients, prefixes } = await client.activity();
  const countsOf = (row) =>
    [row.readsPerSecond, row.writesPerSecond].map((rate) => Math.round(rate / row.grantsPerSecond));
  expect(Object.fromEntries(clients.map((row) => [row.protocol, countsOf(row)]))).toEqual({
    http: [1, 5],
    etcd: [1, 5],
    native: [1, 3],
  });
  expect(prefixes.map(({ prefixText }) => prefixText).sort()).toEqual(["etcd/", "http/"]);
  for (let at = 0; at < 5; at++) await etcd("lease/grant", { TTL: 3600 });
  expect((await cluster.cli(["top"])).stdout).toMatch(
    /^5 leases, .* grants\/s, of which .* by 127.0.0.1 \(etcd\)$/m,
  );
});

test("watches count on every port, and top names who has the most", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  const [url] = await startWithHttp(cluster);
  using etcd = etcd3Of(cluster);
  // The collection of a response closes its connection, so the test holds it to its end.
  const response = await fetch(`${url}/v1/watch?key=a`);
  const client = cluster.client();
  for (const key of "ab") await client.watch({ key }).started;
  const watchers = await Promise.all([..."abc"].map((key) => etcd.watch().key(key).create()));
  expect((await cluster.cli(["top"])).stdout).toContain("\n6 watches, of which 3 by 127.0.0.1 (etcd)\n");
  const { watchHolders } = JSON.parse((await cluster.cli(["top", "-o", "json"])).stdout);
  expect(watchHolders.map(({ protocol, watches }) => `${protocol} ${watches}`)).toEqual([
    "etcd 3",
    "native 2",
    "http 1",
  ]);
  await response.body.cancel();
  await Promise.all(watchers.map((watcher) => watcher.cancel()));
});

test("the client that takes most of the server's time stands above one with nearly all reads", () => {
  const row = (address, readsPerSecond, serverMsPerSecond) => ({
    address,
    readsPerSecond,
    serverMsPerSecond,
    writesPerSecond: 0,
    eventsPerSecond: 0,
    bytesPerSecond: readsPerSecond,
  });
  const clients = [row("reader", 999, 300), row("sorter", 1, 700)];
  const activity = {
    members: [],
    prefixes: [],
    otherPrefixes: [],
    keys: [],
    slowRequests: [],
    clients,
    total: row("", 1000, 1000),
  };
  expect(topLines({ activity, nodes: [], by: "client" }, 1).at(-1)).toContain("sorter");
});

test("keySeparators divides keys for top, du, a sync and Tab, but not for the log", async () => {
  await using cluster = await Cluster.start({
    nodes: 1,
    settings: { keySeparators: '"/.:"', slowRequest: "1ms" },
  });
  const client = cluster.client({ timeoutMs: 30_000 });
  // Any request can take 1 ms, also the get that has waited for the leader.
  const slowPut = await until("a slow put", async () => {
    await client.put("a:token:1", "v".repeat(1e6));
    return (await client.activity()).slowRequests.find(({ kind }) => kind === "put");
  });
  for (const key of ["a:u.1", "a:v", "a:w/x.1", "a:x", "plain"]) await client.put(key, "v");
  const names = (rows) => rows.map(({ prefixText }) => prefixText).sort();
  const [activity, usage] = [await client.activity(), await client.usage()];
  expect([activity.prefixes, activity.otherPrefixes].map(names)).toEqual([
    ["", "a:w/"],
    ["", "a:", "a:token:", "a:u."],
  ]);
  expect([usage.prefixes, usage.otherPrefixes].map(names)).toEqual([["a:w/"], ["a:", "a:u."]]);
  expect(usage.otherPrefixes[0].keys).toBe(3);
  expect(slowPut).toMatchObject({
    prefixText: "",
    otherPrefix: new TextEncoder().encode("a:token:"),
  });
  expect((await cluster.cli(["top"])).stdout.match(/ (a:|\(no prefix\))$/gm)).toEqual([
    " a:",
    " (no prefix)",
  ]);
  expect(cluster.logOf(0)).not.toContain("a:token");
  expect((await cluster.cli(["import", "-", "--sync", "--prefix", "app."], { stdin: "A=1" })).code).toBe(0);
  const terminal = new Terminal(["repl", "-e", cluster.endpoints], cluster.directory, {
    KVRAFT_HISTFILE: "",
  });
  for (const [keys, shown] of [
    ["", ">>"],
    ["put ap", "put ap"],
    ["\t", "p."],
    ["B 2\r", "OK"],
  ]) {
    terminal.press(keys);
    await terminal.see(shown);
  }
  expect(await client.get("app.B")).toBe("2");
  terminal.kill("SIGTERM");
  await terminal.ended();
});

test("odd keys cannot control a terminal or forge a line, and the live view outlasts a restart", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 30_000 });
  for (const key of ["a\x1b[2J\n\u202e/k", Uint8Array.of(0xff, 0x2f, 0), `long/${"é".repeat(1500)}`, ""])
    await client.put(key, "v");
  for (const command of ["top", "du"]) {
    const { stdout, stderr, code } = await cluster.cli([command]);
    expect([code, stderr]).toEqual([0, ""]);
    for (const name of ["a\\x1b[2J\\x0a\\xe2\\x80\\xae/k\n", "\\xff/\\x00\n", "éé…\n", "(empty key)"])
      expect(stdout).toContain(name);
    expect(stdout).not.toMatch(/[^\P{C}\n]|.{300}/u);
    const { prefixes } = JSON.parse((await cluster.cli([command, "-o", "json"])).stdout);
    expect(prefixes).toContainEqual(expect.objectContaining({ prefixBase64: "/y8=" }));
  }
  for (const wrong of ["top --by size", "du --depth 33"])
    expect((await cluster.cli(wrong.split(" "))).code).toBe(2);

  const du = new Terminal(["du", "--endpoints", cluster.endpoints], cluster.directory);
  await du.see("measuring: 4 keys");
  expect(await du.ended()).toBe(0);
  const top = new Terminal(["top", "--endpoints", cluster.endpoints], cluster.directory);
  await top.see("1 of 1 members");
  await cluster.kill9(0);
  await top.see("Trying again");
  cluster.restart(0);
  await client.put("again/k", "v");
  await top.see("again/k");
  top.press("\x03");
  expect(await top.ended()).toBe(0);
});

test("a large list that its client takes slowly is not blamed on the quorum", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  for (let at = 0; at < 20; at++) await etcd.call("Put", { key: `a/${at}`, value: "v".repeat(600_000) });
  const { stream } = etcd.open("RangeStream", prefix("a"));
  stream.once("data", () => Bun.sleepSync(1000)).end();
  const [, readMs] = await until(
    "the line",
    () => cluster.logOf(0).match(/slow range .* read and reply (\d+)/) ?? undefined,
  );
  expect(Number(readMs)).toBeGreaterThanOrEqual(900);
});
