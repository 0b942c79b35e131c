import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { Project } from "../package/project.ts";
import { run, runtimes } from "../package/run.ts";
import { bundle, tools } from "./application-tools.ts";
import { deno } from "./deno.ts";

// Goal: both installed packages work in Jest, TypeScript 5 and bundlers without any setting, and on Deno.

const packages = ["kvraft", "kvraft-client"];
const project = new Project();
let cluster;

beforeAll(async () => {
  [cluster] = await Promise.all([Cluster.start({ nodes: 1 }), project.install()]);
});
afterAll(cleanUp);

test.each(packages)(
  "Jest requires %s, with fake timers, and with bytes and errors from outside its sandbox",
  async (name) => {
    project.write("client.yml", `servers: ["${cluster.endpoints}"]\ntimeout: 60s`);
    project.write(
      "client.test.cjs",
      `jest.useFakeTimers();
    const { getClientEnds, KVError, makeKVClient } = require("${name}");
    test("keys, a lock and a cache", async () => {
      const client = makeKVClient(getClientEnds("client.yml"));
      const lock = await client.lock("${name}");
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
    });
    test("timeouts", async () => {
      const client = makeKVClient("127.0.0.1:${freePorts(1)[0]}", { timeoutMs: 100 });
      await expect(client.get("a")).rejects.toMatchObject({ code: "Deadline" });
      await client.close();
    });`,
    );
    const jest = [runtimes.node, join(tools, ".bin/jest"), "--json", "--testTimeout=120000"];
    const output = await run(jest, project.directory, { TMPDIR: temporaryDirectory() });
    expect(JSON.parse(output).numPassedTests).toBe(3);
  },
);

const jsdomRunners = {
  Jest: { file: "jsdom.test.cjs", program: "jest", flags: ["--env=jsdom", "--json"] },
  Vitest: {
    file: "jsdom.spec.mjs",
    program: "vitest",
    flags: ["run", "--globals", "--environment=jsdom", "--reporter=json"],
  },
};

test.each(packages.flatMap((name) => Object.keys(jsdomRunners).map((runner) => [name, runner])))(
  "%s works under %s with jsdom, also with conditions, and with bytes from outside the sandbox",
  async (name, runner) => {
    const { file, program, flags } = jsdomRunners[runner];
    project.write(
      file,
      `test("transactions, typed values, a lock and a cache", async () => {
      const { compare, makeKVClient, operations } = ${runner === "Jest" ? "require" : "await import"}("${name}");
      const client = makeKVClient("${cluster.endpoints}", { timeoutMs: 60_000 });
      const own = client.namespace("${name}/${runner}/");
      await own.put(Buffer.alloc(1, "a").buffer, Buffer.from("1"));
      await own.modify("a", (text) => text + "2");
      await own.transact(async (tx) => tx.put("b", await tx.get("a")));
      await client.transact(async (tx) => tx.put("${name}/${runner}/c", await tx.get("${name}/${runner}/b")));
      await own.withLock("lock", (lock) =>
        own.transaction({ whileHeld: lock }).if(compare.valueOf("c").is("12")).then(operations.add("c", 1)));
      const typed = client.collection("${name}/${runner}/");
      await typed.modify("c", (number) => number + 1);
      await expect(typed.put("d", [Buffer.alloc(1).buffer])).rejects.toThrow("ArrayBuffer");
      const signal = new AbortController().signal;
      expect([...(await own.cache({ signal }))]).toEqual([["a", "12"], ["b", "12"], ["c", "14"]]);
      await client.close();
    });`,
    );
    const command = [runtimes.node, join(tools, ".bin", program), ...flags, "--testTimeout=120000", file];
    const report = join(temporaryDirectory(), "report.json");
    await run([...command, `--outputFile=${report}`], project.directory, { TMPDIR: temporaryDirectory() });
    expect((await Bun.file(report).json()).numPassedTests).toBe(1);
  },
);

test("on Deno, watches, leases and locks work with the permissions that the manual names", async () => {
  const program = [await project.program("coordination"), `kvraft://${cluster.endpoints}`, "deno"];
  const output = await run([...deno, ...program], project.directory, {
    DENO_DIR: temporaryDirectory(),
    DENO_NO_UPDATE_CHECK: "1",
  });
  expect(output).toBe("connected\nput a\nexpired a\nput b\ndelete b\nfirst holder\nsecond holder\n");
});

test("TypeScript 5 compiles a program of each package to CommonJS, which runs, also in bundles", async () => {
  project.linkFrom(tools, "@types/node");
  const source = (name) => `import { makeKVClient } from "${name}";
    const client = makeKVClient("${cluster.endpoints}", { timeoutMs: 60_000 });
    const numbers = client.collection<number>("numbers/");
    // @ts-expect-error: the types are not any.
    () => numbers.put("a", "1");
    numbers.put("a", 1).then(() => numbers.get("a")).then(console.log).then(() => client.close());`;
  const files = packages.map((name) => project.write(`${name}-user.cts`, source(name)));
  const flags = ["--strict", "--module", "commonjs", "--target", "es2022", "--lib", "es2022"];
  await project.run(runtimes.node, join(tools, ".bin/tsc"), ...flags, ...files);
  await bundle(
    project,
    packages.map((name) => `${name}-user.cjs`),
  );
  for (const file of [
    ...packages.flatMap((name) => [`${name}-user.cjs`, `webpack/${name}-user.cjs`]),
    "esbuild/kvraft-client-user.mjs",
  ])
    expect(await project.run(runtimes.node, file), file).toBe("1\n");
});
