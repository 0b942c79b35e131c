import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkPackage, createPackageFromTarballData } from "@arethetypeswrong/core";
import { Glob } from "bun";
import { publint } from "publint";
import { reachedFrom } from "../../../ops/package/reached.ts";
import { devDependencies, exports, optionalDependencies } from "../../../package.json";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { Project } from "./project.ts";
import { pathWith, root, run, runtimes, shellTools, tsc } from "./run.ts";

// Goal: the package works as a user gets it. It is packed, installed in a project, and used from Node.js and from Bun
// against processes of the binary.

setDefaultTimeout(900_000);
const { node, bun } = runtimes;
const project = new Project();
let cluster: Cluster;
let url: string;

beforeAll(async () => {
  [cluster] = await Promise.all([Cluster.start(), project.install()]);
  url = `kvraft://${cluster.endpoints}`;
  project.link("zod");
});
afterAll(cleanUp);

/** The marked programs of the documentation. The block after each one has its output. */
const documented = [
  "README.md",
  "docs/javascript.md",
  "docs/reference/client.md",
  "ops/package/client-readme.md",
].flatMap((page) => {
  const text = readFileSync(join(root, page), "utf8");
  return text
    .split("<!-- program on a cluster -->\n")
    .slice(1)
    .map((rest) => {
      const [, source, output] = /^```js\n(.*?)```\s+```text\n(.*?)```/s.exec(rest)!;
      return { page, source: source!, output: output! };
    });
});

test("the package holds no tests and no binary, its pages have no dead links, and publint finds nothing", async () => {
  const directory = join(project.directory, "node_modules/kvraft");
  const files = [...new Glob("**").scanSync({ cwd: directory, dot: true })];
  const others = files.filter(
    (file) => !/^(dist\/(console|library|program)|src|docs|config|ops)\/|\.md$/.test(file),
  );
  expect(others.sort()).toEqual(["LICENSE", "THIRD-PARTY-NOTICES", "package.json"]);
  expect(files).not.toContain("test/faults/FIELD-REPORTS.md");
  const dead = files
    .filter((file) => /^(README|docs\/).*\.md$/.test(file))
    .flatMap((page) =>
      [
        ...readFileSync(join(directory, page), "utf8")
          .replaceAll(/```(go|python)\n.*?```/gs, "")
          .matchAll(/\]\(([^)#\s]+)[^)]*\)/g),
      ]
        .filter(([, target]) => !target.includes(":") && !existsSync(join(directory, page, "..", target)))
        .map(([, target]) => `${page}: ${target}`),
    );
  expect(dead).toEqual([]);
  expect(statSync(project.tarball).size).toBeLessThan(5 * 1024 * 1024);
  const tarball = await Bun.file(project.tarball).arrayBuffer();
  expect((await publint({ pack: { tarball }, strict: true })).messages).toEqual([]);
});

test("the package has the sources that its exports need, and the command only as its bundle", () => {
  const sources = [...new Glob("src/**/*.ts").scanSync(join(project.directory, "node_modules/kvraft"))];
  const entries = JSON.stringify(exports).match(/src\/[^"]+/g);
  // Threads and helper processes begin in these files. Only the command goes on from main.ts to src/cli.
  const reached = new Set([
    ...entries,
    "src/main.ts",
    "src/backup/schedule/job-main.ts",
    "src/leveldb/embedded/worker.ts",
  ]);
  for (const file of reached)
    for (const [, path] of readFileSync(join(root, file), "utf8").matchAll(
      /(?:from |import\(?\s*)"(\.[^"]+\.ts)"/g,
    ))
      if (!path.includes("/cli/")) reached.add(join(file, "..", path));
  expect(reached.size).toBeGreaterThan(500);
  expect([...reached].filter((file) => !sources.includes(file))).toEqual([]);
  expect(sources.filter((file) => file.startsWith("src/cli/"))).toEqual([]);
});

test("the package brings the Bun that the tests run on", () => {
  const brought = Object.entries(optionalDependencies).filter(([name]) => name.startsWith("@oven/bun-"));
  expect([...new Set(brought.map(([, version]) => version))]).toEqual([devDependencies.bun]);
});

test("without the optional Bun, the command says what it needs, or takes a Bun of the PATH that is new enough", async () => {
  const PATH = pathWith(...shellTools);
  const kvraft = (...args: string[]) =>
    run([join(project.directory, "node_modules/.bin/kvraft"), ...args], project.directory, { PATH });
  const sentence = /ended with 2:\nkvraft: Cannot start: the command needs Bun [\d.]+ or later; [^\n]*\n$/;
  await expect(kvraft("version")).rejects.toThrow(sentence);
  writeFileSync(`${PATH}/bun`, "#!/bin/sh\necho 1.3.14\n", { mode: 0o755 });
  await expect(kvraft("version")).rejects.toThrow(sentence);
  rmSync(`${PATH}/bun`);
  symlinkSync(bun, `${PATH}/bun`);
  // The command obeys neither file of the project.
  project.write(".env", "KVRAFT_TIMEOUT=never");
  project.write("bunfig.toml", 'preload = ["./missing.js"]');
  try {
    await kvraft("put", "from", "the package", "-e", url);
    expect(await kvraft("get", "from", "-e", url)).toBe("the package\n");
  } finally {
    for (const name of [".env", "bunfig.toml"]) rmSync(join(project.directory, name));
  }
});

test("arethetypeswrong finds no problem for ES modules, for bundlers, and for a require of the client", async () => {
  const analysis = await checkPackage(createPackageFromTarballData(await Bun.file(project.tarball).bytes()));
  if (analysis.types === false) throw new Error("the package has no types");
  expect(Object.keys(analysis.entrypoints)).toEqual(Object.keys(exports));
  const isSupported = ({ resolutionKind, entrypoint }) =>
    !["node16-cjs", "node10"].includes(resolutionKind) || "require" in exports[entrypoint];
  const problems = analysis.problems.filter(isSupported);
  expect(problems).toEqual([]);
});

test.each(Object.entries(runtimes))(
  "on %s, watches, leases and locks work, also without abstract-level",
  async (name, runtime) => {
    expect(existsSync(join(project.directory, "node_modules/abstract-level"))).toBe(false);
    const output = await project.run(runtime, await project.program("coordination"), url, name);
    expect(output).toBe("connected\nput a\nexpired a\nput b\ndelete b\nfirst holder\nsecond holder\n");
  },
);

test("the short samples of the documentation are JavaScript for Node.js, and those that end by themselves run", async () => {
  // The embedded database needs Bun.
  const pages = [...new Glob("docs/**/*.md").scanSync(root)].filter(
    (page) => !/level|embedded|reference\/library/.test(page),
  );
  const samples = pages.flatMap((page) =>
    Array.from(
      readFileSync(join(root, page), "utf8").matchAll(/(?<!-->\n)^```[jt]s\n(.*?)^```/gms),
      ([, source]) => ({ page, source }),
    ),
  );
  expect(samples.length).toBeGreaterThanOrEqual(7);
  const start = `import * as kvraft from "kvraft-client";
    Object.assign(globalThis, kvraft, { client: kvraft.makeKVClient("${url}", { timeoutMs: 60_000 }) });
    process.on("warning", (warning) => { throw warning; });`;
  for (const { source } of samples) {
    const runs = !source.includes("client.watch(");
    await project.run(
      node,
      ...(runs ? [] : ["--check"]),
      project.write("sample.js", `${start}\n${source}\nawait client.close();`),
    );
  }
});

test("on Bun, a program starts a server and opens an embedded store, and both keep their data", async () => {
  const single = new Cluster({ nodes: 1 });
  const source = `import { makeKVClient } from "kvraft";
    import { LevelDB } from "kvraft/leveldb";
    import { startKVServer } from "kvraft/server";
    for (let round = 0; round < 2; round++) {
      const server = await startKVServer(process.argv[2]);
      const client = makeKVClient("${single.endpoints}", { timeoutMs: 60_000 });
      const store = LevelDB.open("store", { createIfMissing: true });
      console.log(await client.increment("starts"), store.get("a")?.length);
      store.put("a", "abc");
      store.compactRange();
      store.close();
      await client.close();
      await server.stop();
      if (await server.stopped) throw await server.stopped;
    }`;
  const output = await project.run(bun, project.write("server.js", source), single.servers[0]!.configPath);
  expect(output).toBe("1n undefined\n2n 3\n");
});

describe("a server in a program, with the settings http, etcd and backup", () => {
  function runServer(name: string, options: string, body: string): Promise<string> {
    const [port, http, etcd] = freePorts(3).map((each) => `127.0.0.1:${each}`);
    const parts = {
      http: { listen: http },
      etcd: { listen: etcd },
      backup: { to: `${name}-backups`, every: "1s" },
    };
    project.write(`${name}.yml`, JSON.stringify({ me: 0, servers: [port], dataDir: name, ...parts }));
    const source = `import { appendFileSync } from "node:fs";
      import { startKVServer } from "kvraft/server";
      appendFileSync("${name}.starts", "x");
      const [http, etcd] = ["http://${http}", "http://${etcd}"];
      process.on("warning", ({ message }) => console.log(message));
      const server = await startKVServer("${name}.yml", ${options});
      ${body}
      await server.stop();`;
    return project.run(bun, project.write(`${name}.js`, source));
  }

  test("refuses to leave the backups out unless it is told to", async () => {
    await expect(runServer("undecided", "{}", "")).rejects.toThrow("pass {backup: true}");
  });

  test("warns about each port, and opens none", async () => {
    const body = `for (const url of [http, etcd]) console.log(await fetch(url).catch(() => "closed"));`;
    const output = await runServer("unasked", "{backup: false}", body);
    for (const part of ["http", "etcd"]) expect(output).toContain(`${part} is ignored; pass {${part}: true}`);
    expect(output).toEndWith("closed\nclosed\n");
  });

  test("obeys each when it is asked to, and the backup does not run the program again", async () => {
    const body = `await fetch(etcd + "/v3/kv/put", { method: "POST", body: '{"key": "YQ==", "value": "Yg=="}' });
      const text = async (path) => (await fetch(http + path)).text();
      console.log(await text("/v1/kv/a"), (await text("/")).slice(0, 15), (await text("/v1/snapshot")).slice(0, 6));
      const isSaved = () => [...new Bun.Glob("asked-backups/*.kvraft").scanSync()].length > 0;
      for (let round = 0; round < 300 && !isSaved(); round++) await Bun.sleep(100);
      console.log(isSaved());`;
    const output = await runServer("asked", "{ http: true, etcd: true, backup: true }", body);
    expect(output).toBe("b <!doctype html> SQLite\ntrue\n");
    expect(readFileSync(join(project.directory, "asked.starts"), "utf8")).toBe("x");
  });
});

test.each([
  ["kvraft/leveldb", "leveldb/embedded/embedded-level-db"],
  ["kvraft/level", "leveldb/embedded/kvraft-level"],
  ["kvraft/server", "server/embedded-server"],
])("on Node.js, an import from %s says that it needs Bun", async (entry, source) => {
  const names = Object.keys(await import(join(root, `src/${source}.ts`)));
  const program = project.write("wrong.js", `import { ${names} } from "${entry}";`);
  await expect(project.run(node, program)).rejects.toThrow(/^Error: Cannot load .* need Bun/m);
});

describe("with abstract-level", () => {
  /** A cluster of one server, on which thousands of calls take much less time than on three. */
  let smallUrl: string;

  beforeAll(async () => {
    project.link("abstract-level", "tape", "y-leveldb", "@types/node");
    smallUrl = `kvraft://${(await Cluster.start({ nodes: 1 })).endpoints}`;
  });

  test("require gives one set of classes, which is that of import where Node.js can require ES modules", async () => {
    const program = project.write(
      "required.cjs",
      `const kvraft = require("kvraft");
      const { KvraftClusterLevel } = require("kvraft/cluster-level");
      import("kvraft").then(async (imported) => {
        const client = kvraft.makeKVClient("${smallUrl}", { timeoutMs: 60_000 });
        console.log(await new KvraftClusterLevel(client).get("required"), Object.keys(imported).every((name) => name in kvraft));
        console.log((imported.KVError === kvraft.KVError) === Boolean(process.features.require_module));
        await client.close();
      });`,
    );
    const canRequire = (await project.run(node, "-p", "process.features.require_module")) === "true\n";
    for (const flags of canRequire ? [[], ["--no-experimental-require-module"]] : [[]])
      expect(await project.run(node, ...flags, program)).toBe("undefined true\ntrue\n");
  });

  test("the declarations of kvraft/server reach none of the server's inner parts", () => {
    const reached = reachedFrom(join(root, "dist/library"), ["server/embedded-server.d.ts"]);
    expect(reached).toContain("server/kv-server.d.ts");
    expect(
      [...reached].filter((file) => /^(service|native|standby|raft|raftlog|leveldb)\//.test(file)),
    ).toEqual([]);
  });

  test.each([
    ["nodenext", "nodenext"],
    ["bundler", "preserve"],
  ])(
    "strict TypeScript without the types of Bun accepts all entry points under %s",
    async (moduleResolution, module) => {
      const source = `import { type KVClient, makeKVClient } from "kvraft";
      import { KvraftClusterLevel } from "kvraft/cluster-level";
      export { KvraftLevel } from "kvraft/level";
      export { LevelDB } from "kvraft/leveldb";
      export { startKVServer } from "kvraft/server";
      import type { KVServer } from "kvraft/server";
      type Public = "stopped" | "address" | "isLeader" | "stop" | "reload" | "allowFormation" | "scrub";
      export const isPublic: Public extends keyof KVServer ? true : false = true;
      // @ts-expect-error: an internal member is not declared.
      export type Gateway = KVServer["gateway"];
      import type { AbstractLevel } from "abstract-level";
      export const db: AbstractLevel<string | Buffer | Uint8Array> = new KvraftClusterLevel("kvraft://a:1");
      const client: KVClient = makeKVClient("kvraft://a:1");
      export const found: number | undefined = await new KvraftClusterLevel<string, number>(client).get("a");
      // @ts-expect-error: the types are not any.
      await client.put("a", 1);
      import type { KVError, KVErrorCode } from "kvraft";
      export const codes: KVError["code"][] = ["Locked" satisfies Extract<KVErrorCode, "Locked">, "a later one"];
      export const text: string | undefined = (await client.namespace("a/").getRecord("b"))?.valueText;`;
      const transactions = readFileSync(join(import.meta.dir, "programs/transaction-types.ts"), "utf8");
      const files = [project.write("types.ts", source), project.write("transaction-types.ts", transactions)];
      const strictness = { strict: true, exactOptionalPropertyTypes: true, skipLibCheck: false };
      const compilerOptions = {
        ...strictness,
        module,
        moduleResolution,
        target: "es2022",
        lib: ["es2022"],
        types: ["node"],
      };
      const config = project.write("types.json", JSON.stringify({ files, compilerOptions }));
      expect(await project.run(tsc, "--noEmit", "-p", config)).toBe("");
    },
  );

  test.each(Object.entries(runtimes))(
    "on %s, the programs of the documentation print what it shows",
    async (_, runtime) => {
      await using client = cluster.client({ timeoutMs: 60_000 });
      expect(documented.length).toBeGreaterThanOrEqual(4);
      for (const { page, source, output } of documented) {
        await client.deleteRange({ prefix: "" });
        const program = project.write("page.js", source.replaceAll(/kvraft:\/\/[^"]+/g, url));
        expect(await run([runtime, program], project.directory, { KVRAFT_ENDPOINTS: url }), page).toBe(
          output,
        );
      }
    },
  );

  // On Bun, the suite runs only with SLOW=1. The code is the same, and most other tests use the client on Bun.
  test.concurrent.each(Object.entries(isThorough ? runtimes : { node }))(
    "on %s, the cluster passes the official suite",
    async (name, runtime) => {
      const program = await project.program("cluster-suite");
      const output = await project.run(runtime, program, url);
      const { passed, failures, supports } = JSON.parse(output);
      console.log(
        `KvraftClusterLevel on ${name}: ${passed} assertions of the official suite passed, ${failures.length} failed`,
      );
      expect(failures).toEqual([]);
      // A directory gets 468 more, for getSync, createIfMissing and errorIfExists.
      expect(passed).toBe(4700);
      expect(supports).toMatchObject({
        ...{ permanence: true, seek: true, has: true, deferredOpen: true, streams: true },
        ...{ implicitSnapshots: true, explicitSnapshots: true, signals: { iterators: true } },
        encodings: { buffer: true, utf8: true, view: true, json: true },
      });
    },
  );

  test.concurrent("the tests of y-leveldb pass on a directory", () => passesYLevelDB(6, bun));

  // One of the six tests needs 10,000 round trips, one after the other. It runs only with SLOW=1.
  test.concurrent("the tests of y-leveldb pass on the cluster", () =>
    isThorough
      ? passesYLevelDB(6, node, smallUrl)
      : passesYLevelDB(5, node, smallUrl, "--filter", "^(?!.*many updates)"));
});

async function passesYLevelDB(count: number, runtime: string, ...args: string[]): Promise<void> {
  const output = await project.run(runtime, await project.program("y-leveldb"), ...args);
  expect(output.match(/Success:/g)).toHaveLength(count);
  expect(output).toMatch(/All tests successful.*\b[1-9]\d* databases of kvraft/s);
}
