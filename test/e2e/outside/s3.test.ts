import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatBackupName, parseBackupName } from "../../../src/backup/backup-name.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { awaitRepaired, wipe } from "../directory-losses.ts";
import { startSeaweedFs } from "./seaweedfs.ts";

// Backups in a real S3 server. Each process gets an endpoint on loopback, and none of this machine's variables or files.

let s3: Awaited<ReturnType<typeof startSeaweedFs>>;
/** It holds 20 MB, so its backup has three parts. */
let large: Cluster;
/** Stands between kvraft and the S3 server. `fault` may answer in its place. */
let proxy: ReturnType<typeof Bun.serve>;
let fault:
  | ((request: Request, pass: () => Promise<Response>) => Promise<Response> | Response | false)
  | undefined;
let env: Record<string, string>;

beforeAll(async () => {
  [s3, large] = await Promise.all([startSeaweedFs(), Cluster.start({ nodes: 1 })]);
  const client = large.client({ timeoutMs: 60_000 });
  for (let at = 0; at < 20; at++) await client.put(`key ${at}`, randomBytes(1_000_000));
  proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const { pathname, search } = new URL(request.url);
      const { method, headers } = request;
      const body = method === "GET" ? undefined : await request.bytes();
      const pass = () => fetch(s3.endpoint + pathname + search, { method, headers, body, redirect: "error" });
      return fault?.(request, pass) || pass();
    },
  });
  env = { ...s3.environment, AWS_ENDPOINT_URL: proxy.url.origin, TMPDIR: temporaryDirectory() };
}, 600_000);

beforeEach(() => {
  fault = undefined;
});

afterAll(async () => {
  void proxy?.stop(true);
  await large?.[Symbol.asyncDispose]();
  await s3?.kill();
  await cleanUp();
});

const snapshot = (args, variables = env) =>
  large.cli(["snapshot", ...args], { env: variables, timeoutMs: 120_000 });
const namesIn = async (prefix) =>
  ((await s3.client.list({ prefix })).contents ?? []).map(({ key }) => key.slice(prefix.length));
const failure = (code, text) => ({ code, stderr: expect.stringContaining(text) });
const s3Error = (status, code, text) =>
  new Response(`<Error><Code>${code}</Code><Message>${text}</Message></Error>`, { status });

test("a backup of several parts is saved, never overwritten, inspected and restored", async () => {
  const address = "s3://backups/by hand/größe+1.kvraft";
  expect(await snapshot(["save", address])).toMatchObject({ code: 0, stderr: "" });
  expect((await s3.client.stat("by hand/größe+1.kvraft")).etag).toEndWith('-3"');
  expect(await snapshot(["save", address])).toMatchObject(failure(2, "no backup is ever overwritten"));
  expect((await snapshot(["inspect", address])).stdout).toContain("content: 20 keys");
  await using next = new Cluster({ nodes: 1 });
  expect(await snapshot(["restore", "s3://backups/by hand", next.servers[0]!.configPath])).toMatchObject({
    code: 0,
  });
  next.servers[0]!.start();
  expect(await next.client({ timeoutMs: 20_000 }).getBytes("key 19")).toEqual(
    await large.client().getBytes("key 19"),
  );
  expect(readdirSync(env["TMPDIR"]!)).toEqual([]);
});

test("an upload that fails in the middle, or comes back changed, leaves no object", async () => {
  fault = ({ url }) =>
    url.includes("partNumber=2") && s3Error(507, "StorageFull", `No room for ${env["AWS_ACCESS_KEY_ID"]}`);
  expect(await snapshot(["save", "s3://backups/failed/a.kvraft"])).toMatchObject(
    failure(2, "StorageFull: No room for (hidden)"),
  );
  fault = ({ headers }, pass) =>
    headers.has("range") &&
    pass().then(async (response) => new Response((await response.bytes()).fill(7, 100, 108), response));
  expect(await snapshot(["save", "s3://backups/failed/b.kvraft"])).toMatchObject(
    failure(2, "what was read back differs"),
  );
  expect(await namesIn("failed/")).toEqual([]);
  expect(readdirSync(env["TMPDIR"]!)).toEqual([]);
});

test("each mistake has its message", async () => {
  const list = (variables, address = "s3://backups/a") => snapshot(["list", address], variables);
  expect(await list({ AWS_ENDPOINT_URL: s3.endpoint })).toMatchObject(failure(2, "there are no credentials"));
  expect(await list({ ...env, AWS_SECRET_ACCESS_KEY: "wrong" })).toMatchObject(
    failure(2, "check the credentials"),
  );
  expect(await list(env, "s3://missing")).toMatchObject(failure(2, "make the bucket first"));
  expect(await list(env)).toMatchObject(failure(1, "no backups"));
  expect(await snapshot(["save", "s3://backups/a/b"], s3.readOnlyEnvironment)).toMatchObject(
    failure(2, "AccessDenied"),
  );
  expect(await snapshot(["save", "s3://backups/a/"])).toMatchObject(failure(2, "names no file"));
  expect(await snapshot(["inspect", "s3://backups/a/b.kvraft"])).toMatchObject(
    failure(2, "there is no such object"),
  );
  await s3.client.write("damaged.kvraft", "no backup");
  expect(await snapshot(["inspect", "s3://backups/damaged.kvraft"])).toMatchObject(
    failure(1, '"s3://backups/damaged.kvraft"'),
  );
  fault = () => new Response("<html>Welcome</html>");
  expect(await list(env)).toMatchObject(failure(2, "check the endpoint"));
});

test("a list goes over several pages, and leaves out deeper prefixes", async () => {
  const names = Array.from({ length: 1_050 }, (_, at) =>
    formatBackupName({ clusterId: "0123456789abcdef", timeMs: at * 1_000, revision: at }),
  );
  for (let at = 0; at < names.length; at += 25)
    await Promise.all(names.slice(at, at + 25).map((name) => s3.client.write(`many/${name}`, "")));
  await s3.client.write(`many/deeper/${names[0]}`, "");
  const { stdout } = await snapshot([
    "list",
    "s3://backups/many",
    "-o",
    "json",
    "--s3-endpoint",
    s3.endpoint,
  ]);
  expect(
    stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line).name),
  ).toEqual(names);
});

test("a cluster backs up by itself, through a store that refuses and hangs, and comes back from S3", async () => {
  const file = join(temporaryDirectory(), "credentials");
  const { AWS_ACCESS_KEY_ID: key, AWS_SECRET_ACCESS_KEY: secret } = s3.environment;
  writeFileSync(file, `[default]\naws_access_key_id = ${key}\naws_secret_access_key = ${secret}\n`);
  const variables = {
    AWS_SHARED_CREDENTIALS_FILE: file,
    AWS_ENDPOINT_URL: s3.endpoint,
    TMPDIR: temporaryDirectory(),
  };
  const backup = { to: "s3://backups/auto", every: "1s", keep: 2, endpoint: proxy.url.origin };
  await using cluster = new Cluster({ backup });
  for (const server of cluster.servers) {
    server.environment = variables;
    server.start();
  }
  const client = cluster.client({ timeoutMs: 20_000 });
  const logs = () => cluster.servers.map(({ log }) => log).join("\n");
  const backUp = async (value) => {
    const revision = await client.put("a", value);
    const hasIt = ({ backup }) => (parseBackupName(backup?.last ?? "")?.revision ?? 0) >= revision;
    await cluster.awaitStatus(`a backup with ${value}`, (nodes) => nodes.some(hasIt), 60_000, logs);
  };
  await backUp("1");
  await backUp("2");

  fault = ({ method }) => method === "PUT" && s3Error(403, "AccessDenied", "Access Denied");
  await until("a refusal is logged", () => logs().includes("AccessDenied"), 60_000, logs);
  const kept = await namesIn("auto/");
  expect(kept.length).toBe(2);
  await client.put("a", "refused");

  const [reached, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  fault = ({ method }, pass) => {
    if (method === "PUT") reached.resolve();
    return method === "PUT" && released.promise.then(pass);
  };
  await reached.promise;
  for (let at = 0; at < 50; at++) await client.put("a", "hanging");
  expect(await namesIn("auto/")).toEqual(kept);
  released.resolve();
  await backUp("3");
  await until("the oldest is removed", async () => !(await namesIn("auto/")).includes(kept[0]), 60_000, logs);
  for (const index of [0, 1, 2]) expect(await cluster.stop(index)).toBe(0);

  await using next = new Cluster({ nodes: 1, backup });
  const { configPath } = next.servers[0]!;
  expect(await kvraft(["snapshot", "restore", backup.to, configPath], { env: variables })).toMatchObject({
    code: 0,
  });
  next.servers[0]!.environment = variables;
  next.servers[0]!.start();
  expect(await next.client({ timeoutMs: 20_000 }).get("a")).toBe("3");
  expect(logs() + (await kvraft(["config", "show", configPath], { env })).stdout).not.toContain(secret);
});

test("after a rejoin all directories are deleted, and the README's command brings back the last backup", async () => {
  const backup = { to: "s3://backups/kvraft", every: "1s", keep: 3 };
  const variables = { ...s3.environment, TMPDIR: temporaryDirectory() };
  await using cluster = new Cluster({ backup, settings: { rejoin: true } });
  const restart = async (index, whileDown) => {
    await cluster.kill9(index);
    await whileDown(index);
    cluster.restart(index);
  };
  const empty = (index) => wipe(cluster.dataDir(index));
  for (const server of cluster.servers) {
    server.environment = variables;
    server.start();
  }
  expect((await cluster.cli(["form", "--timeout", "60s"])).code).toBe(0);
  await awaitRepaired(cluster);
  await restart(0, empty);
  await awaitRepaired(cluster);
  const revision = await cluster.client({ timeoutMs: 20_000 }).put("a", "last");
  const hasIt = ({ backup }) => (parseBackupName(backup?.last ?? "")?.revision ?? 0) >= revision;
  await cluster.awaitStatus("a backup with the last write", (nodes) => nodes.some(hasIt), 60_000);

  for (const index of [0, 1, 2]) await cluster.kill9(index);
  for (const index of [0, 1, 2]) await restart(index, empty);
  const waits = ({ problems = [] }) => problems.some((text) => text.includes("restore a backup"));
  await cluster.awaitStatus("empty servers form no cluster", (nodes) => nodes.every(waits), 60_000);

  const [, command] = /^kvraft (snapshot restore s3:.*)$/m.exec(await Bun.file("README.md").text());
  const words = command.replace("s3://bucket", "s3://backups").replace(" kvraft.yml", "").split(" ");
  for (const index of [0, 1, 2])
    await restart(index, async () => {
      const restored = await kvraft([...words, cluster.servers[index].configPath], { env: variables });
      expect(restored).toMatchObject({ code: 0 });
    });
  await awaitRepaired(cluster);
  expect(await cluster.client({ timeoutMs: 20_000 }).get("a")).toBe("last");
});
