import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

const fileOf = (port: number, more = "") => toUtf8(`servers: [{ip: f, port: ${port}}]\n${more}`);

/** Runs a get, and returns the servers and the timeout that its client was opened with. */
async function openedBy(world: World, ...args: string[]) {
  await world.run("get", "k", ...args);
  return world.opened;
}

test("the servers come from -e, -c, KVRAFT_ENDPOINTS, the current directory, the user's directory, and the default, in this order", async () => {
  const world = new World();
  const userPath = "/home/u/.config/kvraft/client.yml";
  const local = ["127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003"];
  expect(await openedBy(world)).toEqual({ servers: local, timeoutMs: 5000 });
  world.files.set(userPath, fileOf(1));
  expect((await openedBy(world))?.servers).toEqual(["f:1"]);
  world.files.set("kvraft.client.yml", fileOf(2));
  expect((await openedBy(world))?.servers).toEqual(["f:2"]);
  world.environment = { KVRAFT_ENDPOINTS: "v:4" };
  expect((await openedBy(world))?.servers).toEqual(["v:4"]);
  world.files.set("c.yml", fileOf(3));
  expect((await openedBy(world, "-c", "c.yml"))?.servers).toEqual(["f:3"]);
  expect((await openedBy(world, "-c", "c.yml", "-e", "e:5, e:6,e:5"))?.servers).toEqual(["e:5", "e:6"]);
});

test("XDG_CONFIG_HOME moves the user's file", async () => {
  const world = new World();
  world.environment = { XDG_CONFIG_HOME: "/x" };
  world.files.set("/x/kvraft/client.yml", fileOf(7));
  expect((await openedBy(world))?.servers).toEqual(["f:7"]);
});

test("the timeout comes from the flag, or from the file that was read", async () => {
  const world = new World();
  world.files.set("c.yml", fileOf(3, "timeout: 2s\n"));
  expect((await openedBy(world, "-c", "c.yml"))?.timeoutMs).toBe(2000);
  expect((await openedBy(world, "-c", "c.yml", "-e", "e:5"))?.timeoutMs).toBe(2000);
  expect((await openedBy(world, "-c", "c.yml", "--timeout", "1s"))?.timeoutMs).toBe(1000);
});

test("wrong endpoints, and a missing or wrong file, end with status 2", async () => {
  const world = new World();
  world.files.set("bad.yml", toUtf8("servers:\n"));
  world.files.set("latin.yml", Uint8Array.of(0xff));
  const golden: [string[], string][] = [
    [["-e", "a:1,b:"], 'kvraft: Cannot use --endpoints "a:1,b:": "b:" is not a host:port; write it like'],
    [["-e", ""], "kvraft: --endpoints is empty"],
    [["-c", "no.yml"], 'kvraft: Cannot read the configuration "no.yml": there is no such file\n'],
    [["-c", "bad.yml"], "kvraft: bad.yml:1: servers: found nothing; wanted a list of 1 to 15 servers"],
    [["-c", "latin.yml"], 'kvraft: Cannot read the configuration "latin.yml": it is not valid UTF-8 text'],
  ];
  for (const [args, message] of golden) {
    const { status, err } = await world.run("get", "k", ...args);
    expect([status, err.slice(0, message.length)]).toEqual([2, message]);
  }
  world.environment = { KVRAFT_ENDPOINTS: "x:" };
  expect((await world.run("get", "k")).err).toContain('Cannot use KVRAFT_ENDPOINTS "x:"');
});

test("a variable that is nearly one of a client gives a warning, and one of a server gives none", async () => {
  const world = new World();
  world.environment = { KVRAFT_ENDPOINT: "x:1", KVRAFT_SERVERS: "[]", KVRAFT_PORT: "tcp://10.0.0.1:5001" };
  const { err } = await world.run("get", "k");
  expect(err.match(/warning.*/g)).toEqual([
    "warning: KVRAFT_ENDPOINT is no variable of kvraft; did you mean KVRAFT_ENDPOINTS?",
  ]);
});

test("the endpoints may be a URL", async () => {
  expect((await openedBy(new World(), "-e", "kvraft://e:5,e:6"))?.servers).toEqual(["e:5", "e:6"]);
});

test("a password is not sent without TLS because other endpoints have replaced a file that asks for TLS", async () => {
  const world = new World();
  world.files.set("kvraft.client.yml", toUtf8("servers: [{ip: a, port: 1}]\ntls: {ca: ca.crt}"));
  world.files.set("plain.yml", fileOf(2));
  expect(await openedBy(world, "-e", "e:5")).toBeDefined();
  world.input = [toUtf8("a new password")];
  expect((await world.run("user", "add", "root", "-e", "e:5")).err).toContain("Cannot send a password");
  world.environment = { KVRAFT_USER: "root", KVRAFT_PASSWORD: "secret", KVRAFT_ENDPOINTS: "e:5" };
  for (const flags of [[], ["-e", "e:6"]]) {
    const { status, err } = await world.run("get", "k", ...flags);
    expect([status, err]).toEqual([2, expect.stringContaining("Cannot send a password without TLS")]);
  }
  for (const flags of [
    ["--cacert", "ca.crt"],
    ["-c", "kvraft.client.yml"],
    ["-c", "plain.yml"],
  ])
    expect((await world.run("get", "k", ...flags)).status).toBe(1);
  expect((await world.run("config", "show")).status).toBe(0);
  world.files.set("kvraft.client.yml", toUtf8("nonsense"));
  expect((await world.run("get", "k")).status).toBe(1);
});
