import { afterAll, beforeAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readdirSync, readlinkSync } from "node:fs";
import { connect } from "node:net";
import { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";

// Goal: what test/unit/protocols/http cannot show in virtual time: real sockets, descriptors, threads and files.

const cluster = new Cluster({ nodes: 1, wrapper: ["sh", "-c", 'ulimit -n 256; exec "$@"', "sh"] });
let url: string;
/** Repeats a request while a slow machine makes it time out. */
const ask = (path: string, init: RequestInit = {}) =>
  until(
    `${path} is answered`,
    () => fetch(url + path, { keepalive: false, ...init }).then((got) => got.status < 503 && got),
    60_000,
  );

beforeAll(async () => {
  [url] = (await startWithHttp(cluster, { TMPDIR: `${cluster.directory}/missing` })) as [string];
});
afterAll(() => cluster[Symbol.asyncDispose]());

test("the largest value comes back unchanged, and is in the backup, which leaves no file behind", async () => {
  const value = randomBytes(8 * 1024 * 1024);
  expect((await ask("/v1/kv/large", { method: "PUT", body: value })).ok).toBe(true);
  expect(value.equals(await (await ask("/v1/kv/large")).bytes())).toBe(true);
  await ask("/v1/snapshot", { method: "HEAD" });
  await Bun.write(`${cluster.directory}/backup`, await (await ask("/v1/snapshot")).bytes());
  const { stdout } = await cluster.cli(["snapshot", "inspect", `${cluster.directory}/backup`, "-o", "json"]);
  expect(JSON.parse(`${stdout}`)).toMatchObject({ keys: 1, bytes: value.length + 5 });
  expect(readdirSync(cluster.dataDir(0)).join()).not.toContain("spool");
  const open = `/proc/${cluster.servers[0]!.pid}/fd`;
  const isClosed = async () =>
    readdirSync(open).every((name) => !readlinkSync(`${open}/${name}`).includes("spool"));
  await until("the files are closed", () => isClosed().catch(() => false));
});

test("more silent connections than descriptors keep out neither HTTP nor native clients", async () => {
  const most = Number(/up to (\d+) connections/.exec(cluster.logOf(0))![1]);
  const sockets = Array.from({ length: 400 }, () =>
    connect(Number(new URL(url).port), "127.0.0.1")
      .on("error", () => {})
      .resume(),
  );
  await until("the surplus is closed", () => sockets.filter(({ destroyed }) => !destroyed).length <= most);
  await until("the limit is logged", () => cluster.logOf(0).includes(`${most} connections are open`));
  await cluster.client({ timeoutMs: 60_000 }).put("a", "1");
  expect(await (await ask("/v1/kv/a")).text()).toBe("1");
  for (const socket of sockets) socket.destroy();
});

test("a server whose HTTP port is taken ends with 2", async () => {
  await using other = new Cluster({ nodes: 1 });
  const server = other.servers[0]!;
  server.environment = { KVRAFT_HTTP_LISTEN: new URL(url).host };
  server.start();
  expect(await server.ended(60_000)).toBe(2);
  expect(server.log).toContain(`Cannot listen on ${new URL(url).host}: the port is in use`);
  expect(server.log).toContain("http.listen");
});

test("an open stream does not keep a server from stopping", async () => {
  const text = (await ask("/v1/watch")).text().catch(() => "");
  expect(await cluster.stop(0)).toBe(0);
  await text;
  expect(cluster.logOf(0)).not.toContain(" error ");
});
