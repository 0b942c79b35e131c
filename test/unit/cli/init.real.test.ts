import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { parseClientConfig } from "../../../src/config/client-config.ts";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { World } from "./world.ts";

afterAll(cleanUp);

const written = async (...flags: string[]) => parse((await new World().run("init", "-", ...flags)).out);

function terminal(...answers: string[]): World {
  const world = new World();
  world.stdin.isTerminal = true;
  world.answers.push(...answers);
  return world;
}

test("init asks four questions, repeats one after a wrong answer, and overwrites nothing", async () => {
  const path = join(temporaryDirectory(), "kvraft.yml");
  const { status, err } = await terminal("db1, db2:7000 db3", "db4", "db2", "/srv/a: #b", "").run(
    "init",
    path,
  );
  expect([status, err.match(/\?/g)?.length]).toEqual([0, 4]);
  expect(err).toContain("The answer must be one of the servers");
  expect(await terminal().run("init", path)).toMatchObject({
    status: 2,
    err: expect.stringContaining("the file exists"),
  });
  expect(parse(readFileSync(path, "utf8"))).toEqual({
    me: 1,
    servers: [
      { ip: "db1", port: 5001 },
      { ip: "db2", port: 7000 },
      { ip: "db3", port: 5001 },
    ],
    listen: "0.0.0.0:7000",
    dataDir: "/srv/a: #b",
    history: { age: "7d" },
    http: { listen: "127.0.0.1:8001" },
    secure: true,
    clusterKey: join(path, "../cluster.key"),
  });
  expect(statSync(join(path, "../cluster.key")).mode & 0o777).toBe(0o600);
});

test("init finds this machine in the list, and gives servers on one machine their own directories and ports", async () => {
  const open = await written("--insecure", "--servers", "a.test,b.test,c.test");
  expect([open.me, open.secure, open.clusterKey]).toEqual(["hostname", false, undefined]);
  expect((await written("--insecure", "--servers", `a.test:1,a.test:2,${hostname()}`)).me).toBe(2);
  const { servers: _, ...second } = await written("--servers", "[::1]:1,[::1]:2,[::1]:3", "--me", "[::1]:2");
  expect(second).toEqual({
    me: 1,
    dataDir: `${process.cwd()}/data/server2`,
    history: { age: "7d" },
    http: { listen: "127.0.0.1:8002" },
  });
});

test.each([
  ["--servers a,a,b", "different servers"],
  ["--servers 0.0.0.0", "--servers is"],
  ["--servers a.test:1,a.test:2,c.test", "--me is missing"],
  ["--servers a,b,c --me 3", "from 0 to 2"],
  ["--servers a --data-dir ~/x", "without ~"],
  ["--servers a --data-dir $HOME/x", "or a variable"],
  ["--servers a --http a:5001", "another port"],
])("init %s is refused and leaves no file", async (flags, text) => {
  const directory = temporaryDirectory();
  const outcome = await new World().run("init", join(directory, "a.yml"), ...flags.split(" "));
  expect(outcome).toMatchObject({ status: 2, err: expect.stringContaining(text) });
  expect(readdirSync(directory)).toEqual([]);
});

test("with me: hostname, exactly one server must match the host name", async () => {
  const { out } = await new World().run(
    "init",
    "-",
    "--servers",
    "db1.east,db1.west,db10,10.0.0.4",
    "--insecure",
  );
  const placeOn = (name: string, ...ips: string[]) =>
    parseServerConfig(out, "f", new GivenSettings({}, new Map(), name, "", Infinity, () => ips)).config.me;
  expect(["DB1.east", "db1.west.example", "db10"].map((name) => placeOn(name))).toEqual([0, 1, 2]);
  expect([placeOn("other", "10.0.0.4"), placeOn("db10", "10.0.0.4")]).toEqual([3, 2]);
  expect(() => parseClientConfig(out, "f"), "a client on any machine can use the file").not.toThrow();
  expect(() => placeOn("db1")).toThrow('found 2 servers for the host name "db1"');
  for (const name of ["db", "db1.north", ""]) expect(() => placeOn(name)).toThrow("found 0 servers");
});

test("init names a directory that does not exist", async () => {
  const directory = join(temporaryDirectory(), "missing");
  const { status, err } = await new World().run(
    "init",
    join(directory, "n.yml"),
    "--servers",
    "a",
    "--me",
    "a",
  );
  expect(status).toBe(2);
  expect(err).toContain(`there is no directory "${directory}"`);
});

test.each([
  "README.md",
  "README.zh-CN.md",
  ...["backup", "deployment", "getting-started", "http", "members", "security", "standby"].map(
    (name) => `docs/${name}.md`,
  ),
])("each server that %s configures keeps a week of history, as that of init does", (page) => {
  const text = readFileSync(join(import.meta.dir, "../../..", page), "utf8");
  const servers = text.match(/servers: \[|KVRAFT_SERVERS=|^helm .* install /gm);
  expect(text.match(/history: \{age: 7d\}|KVRAFT_HISTORY_AGE=7d|history.age=7d/g)).toHaveLength(
    servers.length,
  );
});
