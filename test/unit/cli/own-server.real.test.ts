// Goal: a configuration that a command finds and cannot use never leads to the next one, which is of another cluster.
import { afterAll, expect, test } from "bun:test";
import { chownSync, lchownSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { newClusterKey } from "../../../src/cli/cert/key.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { World } from "./world.ts";

afterAll(cleanUp);

const key = join(temporaryDirectory(), "cluster.key");
writeFileSync(key, newClusterKey());
const secure = (server) => `servers: [${server}]\nsecure: true\nclusterKey: ${key}\n`;
const [system, production, trial] = ["/etc/kvraft/kvraft.yml", "127.0.0.1:7001", "127.0.0.1:6001"];
const guesses = "127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003";

/** Returns the servers at which a deletion arrives, or the error. A file that is null cannot be read. */
async function targetOf(files, environment = {}, ...flags) {
  const world = new World();
  world.environment = environment;
  world.readFile = async (path) => {
    if (files[path] === null) throw new KvraftError("IO_ERROR", "Cannot read it: permission denied");
    return files[path] === undefined ? undefined : toUtf8(files[path]);
  };
  const { status, err } = await world.run("delete", "--prefix", "shop/", ...flags);
  return world.opened?.servers.join() ?? `${status} ${err}`;
}

const besideProduction = (local) => ({ "kvraft.yml": local, [system]: secure(production) });

test.each([
  ["a typo", `${secure(trial)}histroy: {age: 1d}\n`, "did you mean history"],
  ["a misspelt secure", secure(trial).replace("secure", "secur"), "did you mean secure"],
  ["a typo of an open server", "servers: [localhost:5001]\nhistroy: {age: 1d}\n", "did you mean history"],
  ["a wrong value", "servers: [localhost:5001]\nhistory: {age: soon}\n", "history.age"],
  ["broken YAML", `${secure(trial)}[`, "kvraft.yml:4"],
  ["other machines", secure("stage1.invalid"), "only other machines"],
  ["no permission", null, "permission denied"],
])("./kvraft.yml with %s stops a command, unless the servers are named", async (_, text, cause) => {
  for (const files of [besideProduction(text), { "kvraft.yml": text }]) {
    const error = await targetOf(files);
    expect(error).toMatch(/^2 kvraft: Cannot choose the cluster by \.\/kvraft\.yml: .*give -c FILE/s);
    expect(error).toContain(cause);
    expect(await targetOf(files, {}, "-e", production)).toBe(production);
    expect(await targetOf(files, { KVRAFT_ENDPOINTS: production })).toBe(production);
    expect(await targetOf(files, { KVRAFT_URL: `kvraft://${production}` })).toBe(production);
    const variables = { KVRAFT_SERVERS: production, KVRAFT_SECURE: "true", KVRAFT_CLUSTERKEY: key };
    expect(await targetOf(files, variables)).toBe(production);
  }
});

test("a usable ./kvraft.yml comes before the system's file, which must be usable too", async () => {
  expect(await targetOf(besideProduction(secure(trial)))).toBe(trial);
  expect(await targetOf(besideProduction(undefined))).toBe(production);
  expect(await targetOf({ [system]: `${secure(production)}x: 1` })).toContain(`by ${system}: `);
  expect(await targetOf({}, { KVRAFT_SERVERS: "", KVRAFT_SECURE: "true" })).toContain(
    "servers: found no value",
  );
});

test("the file of an open server leaves a command to the default servers, and not to a secure server", async () => {
  for (const open of [
    "servers: [localhost:5001]\n",
    `servers: [${hostname()}:5001]\nsecure: false\n`,
    "servers: [container:5001]\nlisten: 0.0.0.0:5001\nsecure: false\n",
    "secure: false\nclusterKey: k\nbackup: {every: 1h}\n",
  ]) {
    expect(await targetOf({ "kvraft.yml": open })).toBe(guesses);
    expect(await targetOf({ [system]: open }, { KVRAFT_SECURE: "false" })).toBe(guesses);
    expect(await targetOf(besideProduction(open))).toContain(`not that of a secure server, and ${system} is`);
  }
  expect(await targetOf({ [system]: null })).toBe(guesses);
});

test("a command reaches neither the default servers nor those of the user's file if ./kvraft.yml lists others", async () => {
  const variables = { XDG_CONFIG_HOME: "/config" };
  const withUserFile = (local) => ({
    "kvraft.yml": local,
    "/config/kvraft/client.yml": `servers: [${production}]`,
  });
  for (const text of [
    `servers: [${trial}]`,
    `servers: [${trial}]\ndataDir: d`,
    "servers: [stage1.invalid]\nsecure: false",
  ])
    expect(await targetOf({ "kvraft.yml": text })).toContain("other servers than the default ones");
  for (const text of [`servers: [${trial}]\ndataDir: d`, secure(trial)])
    expect(await targetOf(withUserFile(text), variables)).toContain(
      "other servers than /config/kvraft/client.yml",
    );
  expect(await targetOf(withUserFile(`${secure(production)}x: 1`), variables)).toContain("by ./kvraft.yml");
  expect(await targetOf(withUserFile(`servers: [${production}]\nx: 1`), variables)).toContain(
    "by ./kvraft.yml",
  );
  for (const text of [undefined, secure(production), "apiVersion: v1\nsecure: true\n---\n"])
    expect(await targetOf(withUserFile(text), variables)).toBe(production);
});

test("the user's file is used beside a ./kvraft.yml that lists its servers, also under another name", async () => {
  for (const [local, named] of [
    [secure("db1.invalid"), "db1.invalid:5001"],
    ["servers: [db1]\nsecure: false", "db1.example.invalid:5001"],
    ["servers: [localhost:7001]\ndataDir: d", `${hostname()}:7001`],
  ]) {
    const files = { "kvraft.yml": local, "/config/kvraft/client.yml": `servers: [${named}]` };
    expect(await targetOf(files, { XDG_CONFIG_HOME: "/config" })).toBe(named);
  }
});

test("the shipped files for servers and for Kubernetes may be ./kvraft.yml", async () => {
  for (const path of ["config/server1.yml", "config/every-option.yml", "ops/kubernetes/kvraft.yml"])
    expect(await targetOf({ "kvraft.yml": await Bun.file(path).text() })).toBe(guesses);
});

test("the default servers begin with the first one that ./kvraft.yml lists", async () => {
  expect(await targetOf({ "kvraft.yml": "servers: [127.0.0.1:5002]\ndataDir: d" })).toBe(
    "127.0.0.1:5002,127.0.0.1:5003",
  );
});

test.each(["kvraft.yml", "kvraft.client.yml"])(
  "a broken link as %s does not lead to the system's file",
  async (name) => {
    const before = process.cwd();
    process.chdir(temporaryDirectory());
    try {
      symlinkSync("moved", name);
      expect(await targetOf(besideProduction(undefined))).toContain(
        `${name}: it is a link to a missing file`,
      );
    } finally {
      process.chdir(before);
    }
  },
);

test("a missing key that the variables name stops a command, as in the chart's hook", async () => {
  const variables = { KVRAFT_SERVERS: production, KVRAFT_SECURE: "true", KVRAFT_CLUSTERKEY: `${key}.next` };
  expect(await targetOf({}, { ...variables, KVRAFT_ENDPOINTS: production })).toContain("cluster.key.next");
});

test("the cluster key does not take the place of half a login", async () => {
  const files = besideProduction(undefined);
  expect(await targetOf(files, { KVRAFT_PASSWORD: "p" })).toContain("KVRAFT_PASSWORD is set, but no user");
  expect(await targetOf(files, { KVRAFT_PASSWORD_FILE: "f" })).toContain("KVRAFT_PASSWORD_FILE is set");
  expect(await targetOf(files, { KVRAFT_KEY_FILE: "f" })).toContain("no certificate");
  expect(await targetOf(files, { KVRAFT_PASSWORD: "p" }, "--user", "ada")).toBe(production);
  expect(await targetOf({}, { KVRAFT_PASSWORD: "p" })).toBe(guesses);
});

test.skipIf(process.getuid() !== 0).each([
  ["kvraft.yml", secure(trial)],
  ["kvraft.client.yml", `servers: [${trial}]\n`],
])("another user's %s, or that user's link, is used only if it is named", async (name, text) => {
  const [before, files] = [process.cwd(), { [name]: text, [system]: secure(production) }];
  process.chdir(temporaryDirectory());
  try {
    writeFileSync(name, text);
    expect(await targetOf(files)).toBe(trial);
    chownSync(name, 4321, 4321);
    expect(await targetOf(files)).toContain(`${name}: it belongs to another user (uid 4321)`);
    expect(await targetOf(files, {}, "-c", name)).toBe(trial);
    chownSync(name, 0, 0);
    renameSync(name, "target");
    symlinkSync("target", name);
    lchownSync(name, 4321, 4321);
    expect(await targetOf(files)).toContain("another user");
  } finally {
    process.chdir(before);
  }
});
