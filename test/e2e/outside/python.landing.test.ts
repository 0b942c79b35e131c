import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { installPythonPackages } from "../../support/processes/install.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";

// Goal: the Python program of docs/http.md prints what its comments say, and waits for a lock of the library.

afterAll(cleanUp);

const programs = await installPythonPackages("requests==2.32.5");
const manual = await Bun.file(join(import.meta.dir, "../../../docs/http.md")).text();
const examples = [...manual.matchAll(/```python\n(.*?)```/gs)].map(([, program]) => program);

test("the retry loop of the manual applies a write once, although a proxy loses two answers", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const [url] = await startWithHttp(cluster);
  let requests = 0;
  await using proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { method, headers } = request;
      const response = await fetch(url + new URL(request.url).pathname, {
        method,
        headers,
        body: await request.text(),
      });
      return ++requests <= 2
        ? new Response("Bad Gateway", { status: 502 })
        : new Response(await response.text());
    },
  });
  const program = examples[0].replace("http://127.0.0.1:8001", proxy.url.origin);
  const child = track(Bun.spawn([join(programs, "python"), "-c", program], { stdout: "pipe" }));
  expect([await child.stdout.text(), requests, await cluster.client().get("balance")]).toEqual([
    "10\n",
    3,
    "10",
  ]);
});

test("the Python example of the manual works", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const [url] = await startWithHttp(cluster);
  const client = cluster.client({ timeoutMs: 30_000 });
  const lock = await client.lock("import", { ttlMs: 600_000 });
  const program = examples.at(-1).replace("http://127.0.0.1:8001", url!);
  const options = { env: { PYTHONUTF8: "1" }, stdout: "pipe", stderr: "pipe" } as const;
  const child = track(Bun.spawn([join(programs, "python"), "-c", program], options));
  await until(
    "Python waits for the lock",
    async () => child.exitCode !== null || (await client.count({ prefix: "import/" })) === 2,
    60_000,
  );
  expect(await client.get("people/1")).toBeUndefined();
  await lock.release();
  const [stdout, stderr, status] = await Promise.all([
    child.stdout.text(),
    child.stderr.text(),
    child.exited,
  ]);
  const printed = [...program.matchAll(/print\(.*# (.*\n)/g)].map((match) => match[1]).join("");
  expect([status, stderr, stdout]).toEqual([0, "", printed]);
  expect(await client.leaderOf("import")).toBeUndefined();
});
