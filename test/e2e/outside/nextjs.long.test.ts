import { afterAll, expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { clientTarball } from "../package/project.ts";
import { root, run, runtimes } from "../package/run.ts";

// Goal: with the guide's lines, a page and a route of Next.js share one client, although each has its own copy of the package.

const packages = ["next@16.5.3", "react@19.3.1", "react-dom@19.3.1"];
const installed = await installOnce(`npm-nextjs-${Bun.hash(packages.join()).toString(36)}`, (directory) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, ...packages),
);
afterAll(cleanUp);

const visit = `import { compare, KVClient, KVError, operations } from "kvraft-client";
  import { client } from "../lib/kvraft.js";
  export async function visit() {
    const { results } = await client.transaction().if(compare.exists("text")).then(operations.add("visits", 1));
    const error = await client.increment("text").catch((error) => error);
    const copy = client.constructor === KVClient ? "own" : "other";
    return ["visit", results[0], error instanceof KVError, copy].join("-");
  }`;
const dynamic = 'export const dynamic = "force-dynamic";';

test("an application of Next.js is built, and runs a transaction in a page and in a route", async () => {
  const directory = temporaryDirectory();
  // Turbopack follows no link that leaves the project.
  await run(["cp", "-R", join(installed, "node_modules"), directory], directory);
  const own = join(directory, "node_modules/kvraft-client");
  mkdirSync(own);
  await run(["tar", "xzf", clientTarball, "--strip-components=1"], own);
  const files = {
    "package.json": '{"type": "module"}',
    "lib/kvraft.js": /^```js\n(\/\/ lib\/kvraft\.js\n.*?)^```/ms.exec(
      readFileSync(join(root, "docs/reference/client.md"), "utf8"),
    )[1],
    "app/visit.js": visit,
    "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
    "app/page.js": `import { visit } from "./visit.js"; ${dynamic} export default async () => <p>{await visit()}</p>;`,
    "app/api/route.js": `import { visit } from "../visit.js"; ${dynamic} export const GET = async () => new Response(await visit());`,
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  const cluster = await Cluster.start({ nodes: 1 });
  await cluster.client({ timeoutMs: 60_000 }).put("text", "no number");
  const variables = {
    KVRAFT_ENDPOINTS: cluster.endpoints,
    NEXT_TELEMETRY_DISABLED: "1",
    NODE_ENV: "production",
  };
  const next = [runtimes.node, "node_modules/next/dist/bin/next"];
  await run([...next, "build"], directory, variables);

  const [port] = freePorts(1);
  const command = [...next, "start", "--hostname", "127.0.0.1", "--port", `${port}`];
  track(Bun.spawn(command, { cwd: directory, env: cleanEnvironment(variables), stdout: "ignore" }));
  const ask = (path) => fetch(`http://127.0.0.1:${port}${path}`);
  await until("Next.js listens", () => ask("/none").then(Boolean, () => false));
  const visits = [];
  for (const path of ["/", "/api"])
    visits.push(/visit-\d+-\w+-\w+/.exec(await (await ask(path)).text())?.[0]);
  expect(visits).toEqual(["visit-1-true-own", "visit-2-true-other"]);
});
