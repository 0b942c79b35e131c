// Goal: a slip at the command line or in a file does no silent harm.
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { World } from "./world.ts";

afterAll(cleanUp);

test("a bare compact asks at a terminal, and only there", async () => {
  const world = new World();
  const { database } = world.client;
  for (const value of ["1", "2"]) await world.run("put", "a", value);
  const oldest = database.oldestRevision;
  world.stdin.isTerminal = world.stdout.isTerminal = true;
  world.answers.push("", "y");
  expect(await world.run("compact")).toMatchObject({
    status: 1,
    err: expect.stringContaining("Discard all history?"),
  });
  expect(database.oldestRevision).toBe(oldest);
  expect((await world.run("compact")).status).toBe(0);
  expect(database.oldestRevision).toBe(database.revision);
  expect(await world.run("compact", "--yes")).toMatchObject({ status: 0, err: "" });
  world.stdout.isTerminal = false;
  expect(await world.run("compact")).toMatchObject({ status: 0, err: "" });
});

test.each([
  [[], "--allow empty-values to store empty text"],
  [["--nested"], "--allow empty-values to store null"],
])("import %j refuses a key of YAML without a value", async (flags, remedy) => {
  const world = new World();
  world.files.set("a.yml", Buffer.from("user: anna\npassword:\n"));
  world.files.set("b.yml", Buffer.from('user: null\npassword: ""\n'));
  expect(await world.run("import", "a.yml", ...flags)).toMatchObject({
    status: 2,
    err: expect.stringContaining(remedy),
  });
  expect(await world.run("import", "b.yml", ...flags)).toMatchObject({ status: 0, err: "" });
});

test("a setting without a value gets a warning", () => {
  const warningsOf = (line: string) =>
    parseServerConfig(`me: 0\nservers: [{ip: 127.0.0.1, port: 5001}]\n${line}\n`, "n.yml").warnings;
  expect(warningsOf("logLevel:")).toEqual([
    expect.stringContaining("n.yml:3: logLevel has no value, so the default is used"),
  ]);
  expect(warningsOf("limits:\n  keyBytes:")).toEqual([
    expect.stringContaining("n.yml:4: limits.keyBytes has no value"),
  ]);
  expect(warningsOf("dataDir: null")).toEqual([]);
});

test("an export into a name with .gz is compressed, and another compression gets a warning", async () => {
  const [world, directory] = [new World(), temporaryDirectory()];
  const exported = async (name: string) => {
    expect(await world.run("export", join(directory, name))).toMatchObject({ status: 0, err: "" });
    return readFileSync(join(directory, name));
  };
  expect(gunzipSync(await exported("empty.gz"))).toHaveLength(0);
  for (let number = 0; number < 300; number++) await world.run("put", `k${number}`, "v".repeat(1000));
  const packed = await exported("all.gz");
  expect(gunzipSync(packed)).toEqual(await exported("all"));
  expect(packed.length).toBeLessThan(30_000);
  const other = new World();
  other.files.set("all.gz", packed);
  expect((await other.run("import", "all.gz")).status).toBe(0);
  expect(other.client.records.size).toBe(300);
  expect((await world.run("export", join(directory, "all.zst"))).err).toContain("the file is not compressed");
});

test("etcdctl's ways to delete all keys delete none, and suggest no such command", async () => {
  const world = new World();
  await world.run("put", "true", "1");
  for (const args of [
    ["--prefix", ""],
    ["", "--prefix"],
    ["--from-key", ""],
    ["--prefix=true", ""],
    ["--prefix=true", "a"],
  ]) {
    const { status, err } = await world.run("del", ...args);
    expect([status, world.client.records.size, err.includes('"delete --prefix')]).toEqual([2, 1, false]);
  }
});

test("a list of endpoints in brackets is refused with the right form", async () => {
  const { status, err } = await new World().run("--endpoints=[a:2379]", "get", "k");
  expect([status, err]).toEqual([2, expect.stringContaining("write it like 127.0.0.1:5001,")]);
});

test("--endpoints overrides its variable, and is no conflict", async () => {
  const world = new World();
  world.environment = { KVRAFT_ENDPOINTS: "a:1" };
  await world.run("-e", "b:2", "get", "k");
  expect(world.opened.servers).toEqual(["b:2"]);
});

test("endpoints may be URLs, and https is never dialled without TLS", async () => {
  const world = new World();
  await world.run("-e", "http://a:2379,http://[::1]:2379/", "get", "k");
  expect(world.opened.servers).toEqual(["a:2379", "[::1]:2379"]);
  const refused = new World();
  expect(await refused.run("-e", "https://a:2379", "get", "k")).toMatchObject({
    status: 2,
    err: expect.stringContaining("--cacert"),
  });
  expect(refused.opened).toBeUndefined();
});

test("after a quorum recovery, status does not advise starting the former members", async () => {
  const world = new World();
  const leader = { address: "a:1", reachable: true, role: "leader", term: 2, leader: "a:1", followers: [] };
  world.client.nodes = [leader, { address: "b:1", reachable: false }];
  const { out } = await world.run("status");
  expect([out.includes("Start the server"), out.includes("Remove this address")]).toEqual([false, true]);
});
