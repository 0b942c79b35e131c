import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../cluster.ts";
import { cleanUp } from "../processes.ts";
import { goProgram, run } from "./programs.ts";

afterAll(cleanUp);

test("the storage tests of Kubernetes pass, each on a new cluster", async () => {
  const program = await goProgram("storage");
  let cluster;
  using clusters = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 60,
    async fetch({ url }) {
      await cluster?.[Symbol.asyncDispose]();
      const etcd = /ProgressNotify|Bookmark/.test(url) ? { progressInterval: "1s" } : {};
      cluster = await Cluster.start({ etcd, history: { automatic: false } });
      return new Response(cluster.etcdUrls.join());
    },
  });
  const { stdout: output, status } = await run(
    [program, "-test.v", `-test.run=${process.env["STORAGE_TESTS"] ?? ""}`],
    {
      env: { EMPTY_CLUSTERS: clusters.url.href },
    },
  );
  expect(status === 0 ? "" : output.replace(/^(=== | *--- PASS).*\n/gm, "")).toBe("");
  const passed = output.match(/^ {4}--- PASS/gm).length;
  console.log(
    `${passed} storage tests passed, with ${output.match(/^ {8,}--- PASS/gm)?.length} cases in them`,
  );
  expect(passed).toBeGreaterThan(process.env["STORAGE_TESTS"] === undefined ? 50 : 0);
}, 1_800_000);
