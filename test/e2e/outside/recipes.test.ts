import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Project } from "../package/project.ts";
import { root, run, runtimes } from "../package/run.ts";
import { bundle, tools } from "./application-tools.ts";
import { deno } from "./deno.ts";
import { previousRelease, programOf } from "./release-programs.ts";

// Goal: the programs of docs/recipes compile as strict TypeScript against the installed kvraft-client, and do what their
// comments say, on each runtime and in each bundler.

const { node, bun } = runtimes;
const project = new Project();
const services = ["flags", "discovery", "election", "queue"];
const ways = {
  node: (name) => [node, `out/${name}.js`],
  bun: (name) => [bun, `${name}.ts`],
  deno: (name) => [...deno, `${name}.ts`],
  webpack: (name) => [node, `webpack/${name}.cjs`],
  esbuild: (name) => [node, `esbuild/${name}.mjs`],
};

beforeAll(async () => {
  await project.installClient();
  project.linkFrom(tools, "zod", "valibot", "arktype", "vitest", "@types/node");
  const recipes = join(root, "docs/recipes");
  const files = readdirSync(recipes)
    .filter((name) => name.endsWith(".ts"))
    .map((name) =>
      project.write(
        name,
        readFileSync(join(recipes, name), "utf8").replace('"--detach"', `$&, "--port", "${freePorts(1)[0]}"`),
      ),
    );
  for (const name of ["schemas.ts", "transact.ts"])
    files.push(project.write(name, readFileSync(join(root, "test/e2e/package/programs", name), "utf8")));
  const strict = ["--strict", "--exactOptionalPropertyTypes", "--noUncheckedIndexedAccess", "--skipLibCheck"];
  const output = ["--module", "nodenext", "--target", "es2022", "--lib", "es2022", "--outDir", "out"];
  await project.run(node, join(tools, ".bin/tsc"), ...strict, ...output, ...files);
  await bundle(
    project,
    services.map((name) => `out/${name}.js`),
  );
});
afterAll(cleanUp);

async function siteOf(commandOf, nodes = 1) {
  const cluster = await Cluster.start({ nodes });
  const variables = {
    KVRAFT_ENDPOINTS: cluster.endpoints,
    DENO_DIR: temporaryDirectory(),
    DENO_NO_UPDATE_CHECK: "1",
  };
  const start = (name, ...args) => {
    const [port] = freePorts(1);
    const env = cleanEnvironment({ ...variables, HOST: "127.0.0.1", PORT: `${port}` });
    const child = track(
      Bun.spawn([...commandOf(name), ...args], { cwd: project.directory, env, stdout: "pipe" }),
    );
    const program = {
      child,
      url: `http://127.0.0.1:${port}`,
      output: "",
      prints: (pattern) => until(`${name} prints ${pattern}`, () => pattern.test(program.output)),
      ask: () =>
        fetch(program.url, { keepalive: false }).then(
          (answer) => answer.text(),
          () => "",
        ),
      answers: (text) => until(`${name} answers ${text}`, async () => (await program.ask()) === text),
      stop: async () => {
        child.kill();
        expect(await child.exited).toBe(0);
      },
    };
    void (async () => {
      for await (const chunk of child.stdout) program.output += Buffer.from(chunk);
    })();
    return program;
  };
  return { cluster, client: cluster.client({ timeoutMs: 60_000 }), start };
}

const listOf = (...instances) =>
  JSON.stringify(
    instances
      .map(({ url }) => url)
      .sort()
      .map((url) => ({ url })),
  );

describe.each(Object.entries(ways))("with %s", (_, commandOf) => {
  let client, start;
  beforeAll(async () => {
    ({ client, start } = await siteOf(commandOf));
  });

  test.concurrent("a flag takes effect, and outlasts a typo", async () => {
    const service = start("flags");
    await service.answers("old checkout\n");
    await client.putJson("flags/checkout", { percent: 100 });
    await client.putJson("flags/checkout", { precent: 0 });
    await service.prints(/"flags\/checkout".*percent/);
    expect(await service.ask()).toBe("new checkout\n");
    await service.stop();
  });

  test.concurrent("instances find each other, and one that stops is gone at once", async () => {
    const [first, second] = [start("discovery"), start("discovery")];
    for (const each of [first, second]) await each.answers(listOf(first, second));
    await first.stop();
    expect(await client.count({ prefix: "services/" })).toBe(1);
    await second.answers(listOf(second));
    await second.stop();
  });

  test.concurrent("one candidate leads, and the other one follows it", async () => {
    const first = start("election");
    await first.prints(/^Leading/);
    const second = start("election");
    await until("both campaign", async () => (await client.count({ prefix: "locks/scheduler/" })) === 2);
    expect(second.output).toBe("");
    await first.stop();
    await second.prints(/^Leading/);
    await second.stop();
  });

  test.concurrent("failing and invalid jobs block no others, and are set aside", async () => {
    await client.put("mail/jobs/0", "no JSON");
    expect(await start("queue", "nobody", "ada@a", "bob@b").child.exited).toBe(0);
    const worker = start("queue");
    await until("two jobs have failed", async () => (await client.count({ prefix: "mail/failed/" })) === 2);
    await worker.stop();
    expect(worker.output.match(/^(Attempt \d|Sent)/gm).slice(3)).toEqual(["Attempt 2", "Attempt 3"]);
    expect(await client.count({ prefix: "mail/" })).toBe(2);
  });
});

test.each(["node", "bun", "deno"])(
  "with %s, SIGTERM under load fails no request that has arrived",
  async (way) => {
    const { cluster, start } = await siteOf(ways[way]);
    const [flags, instance] = [start("flags"), start("discovery")];
    await Promise.all([flags.answers("old checkout\n"), instance.answers(listOf(instance))]);
    const statuses = [];
    // Each caller keeps its connection busy until the server ends it.
    const load = async ({ url }, method) => {
      for (let count = 0; count < 100_000; count++) {
        const answer = await fetch(url, { method }).catch(() => undefined);
        if (answer === undefined) return;
        await answer.text();
        statuses.push(answer.status);
      }
      throw new Error("The server never ends a busy connection");
    };
    const loads = [flags, flags, flags, flags].map((each) => load(each, "POST"));
    loads.push(load(instance, "GET"), load(flags, "GET"));
    await flags.answers("new checkout\n");
    await instance.stop();
    // While the cluster is paused, each POST waits for it.
    cluster.pause(0);
    const socket = connect(Number(new URL(flags.url).port), "127.0.0.1");
    await new Promise((sent) =>
      socket.write("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n", sent),
    );
    const answer = text(socket);
    // When later requests are answered, that one has arrived.
    await flags.ask();
    await flags.ask();
    flags.child.kill();
    await flags.answers("");
    cluster.resume(0);
    await Promise.all(loads);
    expect([(await answer).split("\r")[0], new Set(statuses), await flags.child.exited]).toEqual([
      "HTTP/1.1 200 OK",
      new Set([200]),
      0,
    ]);
  },
);

test("the recipes start without any server and without a quorum, and go on when the cluster is back", async () => {
  const { cluster, client, start } = await siteOf(ways.node, 3);
  await client.putJson("flags/checkout", { percent: 100 });
  const revision = await client.putJson("mail/jobs/1", { to: "ada@a" });
  await until("all have the writes", async () =>
    (await client.status()).every((node) => node.revision === revision),
  );
  for (const place of [0, 1, 2]) await cluster.stop(place);
  const [flags, instance, leader, worker] = services.map((name) => start(name));
  // By then a call with the default time limit has failed.
  await Promise.all([leader.prints(/Not leading/), worker.prints(/Cannot/)]);
  cluster.restart(0);
  const stopped = start("discovery");
  await Promise.all([flags.answers("new checkout\n"), instance.answers("[]"), stopped.answers("[]")]);
  await stopped.stop();
  await leader.prints(/(Not leading.*){3}/s);
  cluster.restart(1);
  await Promise.all([instance.answers(listOf(instance)), flags.prints(/current again/)]);
  await Promise.all([leader.prints(/\nLeading/), worker.prints(/Sent/)]);
  for (const each of [flags, instance, leader, worker]) await each.stop();
});

test("the recipes and lease renew --keep-alive outlast a long outage, and a restore ends the services", async () => {
  const { cluster, client, start } = await siteOf((name) => (name === "kvraft" ? [binary] : ways.node(name)));
  await client.putJson("flags/checkout", { percent: 100 });
  const [flags, instance, leader, worker] = services.map((name) => start(name));
  await Promise.all([
    flags.answers("new checkout\n"),
    instance.answers(listOf(instance)),
    leader.prints(/^Leading/),
  ]);
  const lease = await client.leases.grant({ ttlMs: 10_000 });
  const keeper = start("kvraft", "lease", "renew", "--keep-alive", lease);
  await keeper.prints(/OK/);
  const registered = await client.scan({ prefix: "services/" }).toArray();

  await cluster.kill9(0);
  await Promise.all([Bun.sleep(12_000), instance.prints(/is delayed/), leader.prints(/Not leading/)]);
  expect([await flags.ask(), await instance.ask()]).toEqual(["new checkout\n", listOf(instance)]);
  cluster.restart(0);

  await client.put("a TTL has passed", "", { lease: await client.leases.grant({ ttlMs: 10_000 }) });
  await client.putJson("flags/checkout", { percent: 0 });
  await client.putJson("mail/jobs/1", { to: "ada@a" });
  await Promise.all([flags.answers("old checkout\n"), instance.prints(/Registered again/)]);
  await Promise.all([leader.prints(/\nLeading/), worker.prints(/Sent/)]);
  await until("a TTL has passed", async () => (await client.get("a TTL has passed")) === undefined);
  expect(await client.scan({ prefix: "services/" }).toArray()).toEqual(registered);
  expect(await client.leases.show(lease)).toBeDefined();
  for (const each of [leader, worker]) await each.stop();

  // A restored cluster has a new id, which only a restarted program accepts.
  const backup = join(cluster.directory, "backup.kvraft");
  await run([binary, "snapshot", "save", backup, "-e", cluster.endpoints], cluster.directory);
  await cluster.stop(0);
  rmSync(cluster.dataDir(0), { recursive: true });
  await run([binary, "snapshot", "restore", backup, cluster.servers[0].configPath], cluster.directory);
  cluster.restart(0);
  expect(await Promise.all([flags.child.exited, instance.child.exited])).toEqual([1, 1]);
});

test("four workers apply each job's effects once, also when two run the same job, and then make no calls", async () => {
  const logger = `import { subscribe } from "node:diagnostics_channel";
    subscribe("tracing:kvraft:call:start", ({ name }) => console.log("call", name));`;
  const preload = `./${project.write("log-calls.js", logger)}`;
  const { client, start } = await siteOf((name) => [node, "--import", preload, `out/${name}.js`]);
  const workers = [1, 2, 3, 4].map(() => start("queue"));
  for (const worker of workers) await worker.prints(/call scan/);
  const runs = () => workers.flatMap(({ output }) => output.match(/^Sent/gm) ?? []).length;
  const put = (at) => client.putJson(`mail/jobs/${at}`, { to: `${at % 2}@a`, attempts: -1000 });
  let count = 0;
  // Deleting a claim does what its expiry would.
  await until("a job has run twice", async () => {
    await Promise.all([put(count++), put(count++)]);
    while ((await client.count({ prefix: "mail/jobs/" })) > 0)
      await client.deleteRange({ prefix: "mail/claims/" });
    return count >= 20 && runs() > count;
  });
  expect(await Promise.all(["sent/0@a", "sent/1@a"].map((key) => client.getJson(key)))).toEqual([
    count / 2,
    count / 2,
  ]);
  await until("a second without a call", async () => {
    const printed = () => workers.map(({ output }) => output).join();
    const before = printed();
    await Bun.sleep(1500);
    return printed() === before;
  });
  for (const worker of workers) await worker.stop();
});

test("the queue adds no job beyond the quota of its address", async () => {
  const { client, start } = await siteOf(ways.node);
  expect(await start("queue", "bob@b", ...Array(6).fill("ada@a")).child.exited).toBe(1);
  expect([await client.count({ prefix: "mail/jobs/" }), await client.get("quota/ada@a")]).toEqual([6, "5"]);
});

test("the inventory keeps its index, and its limit when programs run at once", async () => {
  const cluster = await Cluster.start({ nodes: 1 });
  const inventory = (...args) =>
    run([...ways.node("inventory"), ...args], project.directory, { KVRAFT_ENDPOINTS: cluster.endpoints });
  expect([
    await inventory("A", "apple", "5"),
    await inventory("A/B", "apple", "4"),
    await inventory("A"),
  ]).toEqual(["apple: 5\n", "apple: 4\n", ""]);
  const outputs = await Promise.all([..."vwxyz"].map((name) => inventory("C", name, "1").catch(String)));
  expect(outputs.filter((output) => output.includes("The shelf C is full"))).toHaveLength(2);
  expect(await inventory("C")).toMatch(/^([v-z]: 1\n){3}$/);
});

test.each(["this build", previousRelease])(
  "transact has its types, and works on each runtime with servers of %s",
  async (build) => {
    await using cluster = new Cluster({ nodes: 1 });
    if (build !== "this build") cluster.servers[0].binary = await programOf(build);
    cluster.restart(0);
    await cluster.awaitLeader();
    const variables = {
      KVRAFT_ENDPOINTS: cluster.endpoints,
      DENO_DIR: temporaryDirectory(),
      DENO_NO_UPDATE_CHECK: "1",
    };
    for (const way of ["node", "bun", "deno"])
      expect(await run(ways[way]("transact"), project.directory, variables), way).toBe("bob 32 ada -32 32\n");
  },
);

test("Zod, Valibot and ArkType give a collection its types and its errors", async () => {
  const { endpoints } = await Cluster.start({ nodes: 1 });
  expect(await run(ways.node("schemas"), project.directory, { KVRAFT_ENDPOINTS: endpoints })).toBe(
    "zod\nvalibot\nark\n",
  );
});

test("the set-up for Vitest starts a server, and calls resolve under fake timers", async () => {
  const bin = join(project.directory, "bin");
  mkdirSync(bin);
  symlinkSync(binary, join(bin, "kvraft"));
  const report = join(temporaryDirectory(), "report.json");
  const vitest = [
    node,
    join(tools, ".bin/vitest"),
    "run",
    "visits.test.ts",
    "--reporter=json",
    `--outputFile=${report}`,
    "--testTimeout=120000",
  ];
  await run(vitest, project.directory, {
    PATH: `${bin}:${process.env["PATH"]}`,
    TMPDIR: temporaryDirectory(),
  });
  expect((await Bun.file(report).json()).numPassedTests).toBe(1);
});
