import { expect, test } from "bun:test";
import { serverKeys } from "../../../src/config/server-config.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

async function shown(world: World, ...args: string[]): Promise<Record<string, string>> {
  const { out, err } = await world.run("config", "show", "-o", "json", ...args);
  expect(err).toBe("");
  const rows = out
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  return Object.fromEntries(rows.map(({ setting, value, source }) => [setting, `${value} from ${source}`]));
}

test("for a client, flags override the environment, the environment overrides the file, and no password is shown", async () => {
  const world = new World();
  expect(await shown(world)).toMatchObject({ timeout: "5s from the default", user: "null from the default" });
  world.files.set(
    "kvraft.client.yml",
    toUtf8("servers: [{ip: f, port: 1}]\ntimeout: 2s\ntls: {ca: f, cert: f, key: f}"),
  );
  world.environment = { KVRAFT_CERT: "e", KVRAFT_KEY_FILE: "e", KVRAFT_USER: "e", KVRAFT_PASSWORD: "secret" };
  expect(await shown(world, "--key", "k", "--user", "u")).toMatchObject({
    servers: "f:1 from kvraft.client.yml",
    timeout: "2s from kvraft.client.yml:2",
    user: "u from --user",
    password: "(hidden) from KVRAFT_PASSWORD",
    "tls.ca": "f from kvraft.client.yml:3",
    "tls.cert": "e from KVRAFT_CERT",
    "tls.key": "k from --key",
  });
  world.environment = { KVRAFT_ENDPOINTS: "e:1" };
  expect(await shown(world)).toMatchObject({ servers: "e:1 from KVRAFT_ENDPOINTS" });
  expect(await shown(world, "-e", "a:1")).toMatchObject({ servers: "a:1 from --endpoints" });
});

test("for a server, every setting has the value and the source that the server would use", async () => {
  const world = new World();
  const text = "me: 0\nservers: [{ip: a, port: 1}]\ndataDir: f\nlogLevel: warn\nclusterKey: [new, old]";
  world.files.set("s.yml", toUtf8(text));
  world.environment = { KVRAFT_DATADIR: "e", KVRAFT_LOGLEVEL: "error" };
  const settings = await shown(world, "s.yml", "--log-level", "debug");
  expect(settings).toMatchObject({
    "servers[0].port": "1 from s.yml:2",
    dataDir: "e from KVRAFT_DATADIR",
    logLevel: "debug from --log-level",
    "clusterKey[1]": "old from s.yml:5",
    "limits.keyBytes": "64KiB from the default",
    "timings.tick": "10ms from the default",
    listen: "null from the default",
  });
  expect(new Set(Object.keys(settings).map((name) => name.split(/\W/)[0]))).toEqual(new Set(serverKeys));
});

test("at the prompt, the sources are those of repl", async () => {
  const world = new World();
  world.input = [toUtf8("config show")];
  expect((await world.run("repl", "-e", "a:1")).out).toMatch(/a:1 +--endpoints\ntimeout +5s +the default\n/);
});

test("a key that stands in place of its path is not shown, and neither is a password in a user's name", async () => {
  const world = new World();
  const pem = "-----BEGIN PRIVATE KEY-----\nMIGHAgEA\n-----END PRIVATE KEY-----";
  world.environment = { KVRAFT_CERT: "a.crt", KVRAFT_KEY_FILE: pem, KVRAFT_USER: "bob:secret" };
  expect(await shown(world)).toMatchObject({
    "tls.key": "(hidden) from KVRAFT_KEY_FILE",
    user: "(hidden) from KVRAFT_USER",
  });
  const path = "/etc/kvraft/secrets/of/the/production/cluster/key";
  const keys = ["aB3/".repeat(11), "0f".repeat(32), path];
  world.files.set("s.yml", toUtf8(`me: 0\nservers: [{ip: a, port: 1}]\nclusterKey: [${keys}]`));
  world.environment = { KVRAFT_TLS_CERT: "a.crt", KVRAFT_TLS_KEY: pem };
  expect(await shown(world, "s.yml")).toMatchObject({
    "tls.key": "(hidden) from KVRAFT_TLS_KEY",
    "clusterKey[0]": "(hidden) from s.yml:3",
    "clusterKey[1]": "(hidden) from s.yml:3",
    "clusterKey[2]": `${path} from s.yml:3`,
  });
});
