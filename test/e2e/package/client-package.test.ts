import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { checkPackage, createPackageFromTarballData } from "@arethetypeswrong/core";
import { publint } from "publint";
import * as library from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { makeClusterCertificate } from "../cluster-security.ts";
import { clientTarball, Project } from "./project.ts";
import { run, runtimes } from "./run.ts";

// Goal: kvraft-client is small, well formed, and works by itself.

const { node, bun } = runtimes;
const project = new Project();
let cluster;

beforeAll(async () => {
  [cluster] = await Promise.all([Cluster.start({ nodes: 1 }), project.installClient()]);
});
afterAll(cleanUp);

const runWith = (variables, ...command) =>
  run(command, project.directory, { KVRAFT_ENDPOINTS: cluster.endpoints, ...variables });

test("it installs nothing else, and takes under 3 MB", async () => {
  expect(readdirSync(join(project.directory, "node_modules")).sort()).toEqual([
    ".package-lock.json",
    "kvraft-client",
  ]);
  expect(Number.parseInt(await project.run("du", "-sk", "node_modules"), 10) * 1024).toBeLessThan(3_000_000);
});

test("publint and arethetypeswrong find nothing, in any mode", async () => {
  const tarball = await Bun.file(clientTarball).arrayBuffer();
  expect((await publint({ pack: { tarball }, strict: true })).messages).toEqual([]);
  expect((await checkPackage(createPackageFromTarballData(new Uint8Array(tarball)))).problems).toEqual([]);
});

test("each format has all exports, reads a configuration, and shares its classes with cluster-level", async () => {
  project.link("abstract-level");
  project.write("client.yml", `servers: ["${cluster.endpoints}"]\ntimeout: 60s`);
  const source = (load) => `(async () => {
    const [kvraft, { KvraftClusterLevel }] = [await ${load}("kvraft-client"), await ${load}("kvraft-client/cluster-level")];
    const client = kvraft.makeKVClient(kvraft.getClientEnds("client.yml"));
    await client.put("a", "${load}");
    console.log(await new KvraftClusterLevel(client).get("a"), kvraft.KVError.name, Object.keys(kvraft).sort().join());
    await client.close();
  })();`;
  const canRequire = (await project.run(node, "-p", "process.features.require_module")) === "true\n";
  for (const runtime of [[node], [bun], ...(canRequire ? [[node, "--no-experimental-require-module"]] : [])])
    for (const load of ["import", "require"])
      expect(await project.run(...runtime, project.write("load.cjs", source(load)))).toBe(
        `${load} KVError ${Object.keys(library).sort()}\n`,
      );
});

test("two copies of the package accept each other's errors, transactions and clients", async () => {
  cpSync(join(project.directory, "node_modules/kvraft-client"), join(project.directory, "copy"), {
    recursive: true,
  });
  const source = `import * as first from "kvraft-client";
    import second from "./copy/index.js";
    import level from "./copy/cluster-level.js";
    const { compare, operations } = second;
    const [client, other] = [first, second].map((each) => each.makeKVClientFromEnv({ timeoutMs: 60_000 }));
    const inner = operations.transaction(client.transaction().then(first.operations.get("copies")));
    const { results } = await client.transaction().if(compare.missing("none")).then(operations.put("copies", "x"), inner);
    const errors = await Promise.all([client, other].map((each) => each.increment("copies").catch((error) => error)));
    try { first.getClientEnds("missing.yml"); } catch (error) { errors.push(error); }
    class Own extends first.KVError {}
    const classes = [first.KVError, second.KVError, second.KvraftError, Own];
    console.log(first.KVError === second.KVError, results[1].results[0].valueText);
    for (const error of [...errors, new Error(), null]) console.log(classes.map((each) => +(error instanceof each)).join(""));
    console.log(await new level.KvraftClusterLevel(client).get("copies"));
    await Promise.all([client.close(), other.close()]);`;
  for (const runtime of [node, bun])
    expect(await runWith({}, runtime, project.write("copies.js", source))).toBe(
      "false x\n1100\n1100\n0010\n0000\n0000\nx\n",
    );
});

test("a prefix that ends in a letter or a digit is refused, and so is a read of a cache that a timeout has closed", async () => {
  const source = `import { once } from "node:events";
    import { makeKVClientFromEnv } from "kvraft-client";
    const client = makeKVClientFromEnv({ timeoutMs: 60_000 });
    const attempt = (call) => { try { call(); } catch ({ message }) { console.log(/"(.*?)"|timeoutMs/.exec(message)[0]); } };
    for (const prefix of ["orders", "orders/", "orders:", "", "订单"]) attempt(() => client.collection(prefix));
    const late = new AbortController();
    const cache = await client.cache({ prefix: "none/", signal: late.signal });
    const timeout = AbortSignal.timeout(1);
    await once(timeout, "abort");
    late.abort(timeout.reason);
    attempt(() => cache.size);
    await client.close();`;
  for (const runtime of [node, bun])
    expect(await runWith({}, runtime, project.write("refusals.js", source))).toBe(
      '"orders"\n"订单"\ntimeoutMs\n',
    );
});

test("a subscriber of the diagnostics channels sees a call, and a failure that nobody awaits stays unhandled", async () => {
  const source = `import { subscribe } from "node:diagnostics_channel";
    import { makeKVClientFromEnv } from "kvraft-client";
    const client = makeKVClientFromEnv({ timeoutMs: 60_000 });
    subscribe("kvraft:connection", ({ type }) => console.log(type));
    subscribe("tracing:kvraft:call:asyncEnd", ({ name, key, error }) => console.log(name, key, error?.code));
    await client.put("traced", "x");
    process.on("unhandledRejection", ({ code }) => (console.log("unhandled", code), client.close()));
    client.increment("traced");`;
  for (const runtime of [node, bun])
    expect(await runWith({}, runtime, project.write("channels.js", source))).toBe(
      "connected\nleader\nput traced undefined\nincrement traced ErrNotNumber\nunhandled ErrNotNumber\ndisconnected\n",
    );
});

test("the stack of an error has the caller: of any call on Node.js, and of a collection's on Bun", async () => {
  const ofCollections = [
    'get("a")',
    'put("a", 1)',
    'update("a", () => 1)',
    'modify("a", () => 1)',
    'register("a", 1)',
    "cache()",
  ].map((call) => `collection("c/").${call}`);
  const others = [
    'get("a")',
    'put("a", "1")',
    'namespace("n/").increment("a")',
    'getStale("a")',
    "scan().toArray()",
    "count()",
    'lock("a")',
    'transaction().then(operations.delete("a"))',
    "cache()",
    "members()",
  ];
  for (const [runtime, calls] of [
    [node, [...ofCollections, ...others]],
    [bun, ofCollections],
  ]) {
    const lines = calls.map(
      (call) => `await (async function caller() { await client.${call}; })().catch(({ stack }) =>
      console.log(stack.includes("caller") ? ${JSON.stringify(call)} : stack));`,
    );
    const source = `import { makeKVClientFromEnv, operations } from "kvraft-client";
      const client = makeKVClientFromEnv({ timeoutMs: 20 });
      ${lines.join("\n")}
      await client.close();`;
    const output = await runWith(
      { KVRAFT_ENDPOINTS: `127.0.0.1:${freePorts(1)[0]}` },
      runtime,
      project.write("stack.js", source),
    );
    expect(output).toBe(`${calls.join("\n")}\n`);
  }
});

test("makeKVClientFromEnv takes TLS and the login from the environment", async () => {
  const secure = await Cluster.start({ nodes: 1, tls: await makeClusterCertificate() });
  const admin = secure.client({ timeoutMs: 60_000 });
  await admin.users.add("ada", "a secret");
  await admin.users.grant("ada", "admin");
  await admin.auth.enable();
  const source = `import { makeKVClientFromEnv } from "kvraft-client";
    const client = makeKVClientFromEnv({ timeoutMs: 60_000 });
    console.log(await client.count().catch(({ code }) => code));
    await client.close();`;
  const count = (login) =>
    runWith(
      {
        KVRAFT_ENDPOINTS: secure.endpoints,
        KVRAFT_CACERT: secure.tls.ca,
        KVRAFT_CERT: secure.tls.cert,
        KVRAFT_KEY_FILE: secure.tls.key,
        ...login,
      },
      node,
      project.write("login.js", source),
    );
  expect(await count({})).toBe("ErrUnauthenticated\n");
  expect(
    await count({ KVRAFT_USER: "ada", KVRAFT_PASSWORD_FILE: project.write("password", "a secret\r\n") }),
  ).toBe("0\n");
});
