/**
 * @benchmark The HTTP API on the main port of a secure server, over HTTP/2 and over HTTP/1.1, under h2load (needs Debian):
 * ONLY=get,page,put, ROUNDS=5, SECONDS=2
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { outputOf } from "../e2e/outside/programs.ts";
import { started } from "../e2e/security/main-port-cluster.ts";
import { askHttp1 } from "../e2e/security/main-port-stranger.ts";
import { administrator } from "../support/processes/cluster.ts";
import { installDebianPackages } from "../support/processes/install.ts";
import { atEnd } from "../support/processes/processes.ts";
import { keyAt, valueAt } from "./data/cluster.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { printTable, ratioWithSpread, withSpread } from "./support/markdown.ts";
import { namesOption, numberOption } from "./support/options.ts";
import { cpuUsDuring } from "./support/processes.ts";

/** The kind of request, the connections, and the streams on each. HTTP/1.1 needs a connection for each stream. */
const workloads: Record<string, readonly ["get" | "put" | "page", number, number]> = {
  get: ["get", 64, 1],
  "get-shared": ["get", 1, 64],
  "get-1": ["get", 1, 1],
  page: ["page", 4, 1],
  put: ["put", 64, 1],
  "put-1": ["put", 1, 1],
};
const numbers = Array.from({ length: 500 }, (_, number) => number);

await runBenchmark(async () => {
  const { root, environment } = await installDebianPackages("nghttp2-client");
  const cluster = await started();
  atEnd(() => cluster[Symbol.asyncDispose]());
  const batch = numbers.map((number) => ({ type: "put", key: keyAt(number), value: valueAt(number, 0) }));
  await cluster.client({ timeoutMs: 60_000 }).batch(batch);
  const login = await askHttp1(cluster.ports[0], {}, "POST /v1/login", {
    body: JSON.stringify(administrator),
  });
  const [urls, value] = ["urls", "value"].map((name) => join(cluster.directory, name));
  writeFileSync(value, valueAt(0, 1));
  const rows: string[][] = [];
  for (const name of namesOption("ONLY", Object.keys(workloads))) {
    const [kind, connections, streams] = workloads[name];
    const paths = kind === "page" ? ["/v1/kv?limit=500"] : numbers.map((number) => `/v1/kv/${keyAt(number)}`);
    writeFileSync(urls, paths.map((path) => `https://${cluster.address(0)}${path}\n`).join(""));
    const command = [
      ...[join(root, "usr/bin/h2load"), "-i", urls, `-D${numberOption("SECONDS", 2)}`],
      ...["-H", `Authorization: Bearer ${JSON.parse(login.body).token}`],
      ...(kind === "put" ? ["-d", value, "-H", ":method: PUT"] : []),
    ];
    const versions = [
      [`-c${connections}`, `-m${streams}`],
      ["--h1", `-c${connections * streams}`],
    ];
    const times: number[][] = [[], []];
    for (let round = -2; round < numberOption("ROUNDS", 5); round++)
      for (const [at, flags] of versions.entries()) {
        let output = "";
        const cpuUs = await cpuUsDuring([cluster.servers[0].pid], async () => {
          output = await outputOf([...command, ...flags], { env: environment });
        });
        const count = /(\d+) 2xx, 0 3xx, 0 4xx, 0 5xx/.exec(output)?.[1];
        if (count === undefined) throw new Error(`Requests have failed:\n${output}`);
        // The first rounds warm up.
        if (round >= 0) times[at].push(cpuUs / Number(count));
      }
    rows.push([name, ...times.map(withSpread), ratioWithSpread(times[0], times[1])]);
  }
  console.log("Microseconds of the server's CPU time for each request.\n");
  printTable(["", "HTTP/2", "HTTP/1.1", "HTTP/2 / HTTP/1.1"], rows);
});
