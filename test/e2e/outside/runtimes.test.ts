import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../cluster.ts";
import { Project } from "../package/project.ts";
import { run, runtimes } from "../package/run.ts";
import { freePorts } from "../ports.ts";
import { cleanUp, temporaryDirectory } from "../processes.ts";
import { installOnce, runInstaller } from "./install.ts";

// Goal: the installed package works in Jest without any setting, and on Deno.

const packages = ["jest@30.5.2", "deno@2.9.6"];
const tools = await installOnce(`npm-${packages.join("_")}`, (directory) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, ...packages),
);
const project = new Project();
let cluster;

beforeAll(async () => {
  [cluster] = await Promise.all([Cluster.start({ nodes: 1 }), project.install()]);
});
afterAll(cleanUp);

test("Jest requires the client, although bytes and errors of Node.js come from outside its sandbox", async () => {
  project.write("client.yml", `servers: ["${cluster.endpoints}"]\ntimeout: 60s`);
  project.write(
    "client.test.cjs",
    `const { getClientEnds, KVError, makeKVClient } = require("kvraft");
    test("keys, a lock and a cache", async () => {
      const client = makeKVClient(getClientEnds("client.yml"));
      const lock = await client.lock("lock");
      await client.put(Buffer.from("jest/a"), new TextEncoder().encode("1"), { whileHeld: lock });
      expect(await client.getBytes("jest/a")).toEqual(Uint8Array.of(0x31));
      expect([...(await client.cache({ prefix: "jest/" }))]).toEqual([["jest/a", "1"]]);
      await client.close();
    });
    test("errors", async () => {
      const client = makeKVClient("127.0.0.1:${freePorts(1)[0]}", { failFast: true });
      const error = await client.get("a").catch((error) => error);
      await client.close();
      expect([error instanceof KVError, error.code]).toEqual([true, "Unreachable"]);
    });`,
  );
  const jest = [runtimes.node, join(tools, "node_modules/.bin/jest"), "--json", "--testTimeout=120000"];
  const output = await run(jest, project.directory, { TMPDIR: temporaryDirectory() });
  expect(JSON.parse(output).numPassedTests).toBe(2);
});

test("on Deno, watches, leases and locks work with the permissions that the manual names", async () => {
  const deno = [
    join(tools, "node_modules/.bin/deno"),
    "run",
    "--allow-net",
    "--allow-read",
    "--allow-env",
    "--allow-sys",
  ];
  const program = [await project.program("coordination"), `kvraft://${cluster.endpoints}`, "deno"];
  const output = await run([...deno, ...program], project.directory, {
    DENO_DIR: temporaryDirectory(),
    DENO_NO_UPDATE_CHECK: "1",
  });
  expect(output).toBe("connected\nput a\nexpired a\nput b\ndelete b\nfirst holder\nsecond holder\n");
});
