import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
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
      // These tests do not expect an election, so a busy machine must not cause one.
      const timings = { electionMin: "1500ms", electionMax: "2s" };
      cluster = await Cluster.start({ etcd, timings, history: { automatic: false } });
      return new Response(cluster.etcdUrls.join());
    },
  });
  const runTests = (pattern) =>
    run([program, "-test.v", `-test.run=${pattern}`], { env: { EMPTY_CLUSTERS: clusters.url.href } });
  const flawsOf = ({ stdout, stderr, status }) =>
    status === 0 ? "" : stdout.replace(/^(=== | *--- PASS).*\n/gm, "") + stderr.slice(-3000);
  const first = await runTests(process.env["STORAGE_TESTS"] ?? "");
  let output = first.stdout;
  const failed = [...output.matchAll(/^ {4}--- FAIL: (\S+)/gm)].map(([, name]) => name);
  // Some tests of watches wait only 150 ms for an event. One that has missed it on a busy machine gets a second run.
  if (
    output.includes("events within specific time") &&
    failed.length > 0 &&
    failed.every((name) => name.includes("Watch"))
  )
    for (const name of failed) {
      console.log(`${name} runs again`);
      const second = await runTests(`^${name.replace("/", "$/^")}$`);
      expect(flawsOf(second)).toBe("");
      output += second.stdout;
    }
  else expect(flawsOf(first)).toBe("");
  const passed = output.match(/^ {4}--- PASS/gm).length;
  console.log(
    `${passed} storage tests passed, with ${output.match(/^ {8,}--- PASS/gm)?.length} cases in them`,
  );
  expect(passed).toBeGreaterThan(process.env["STORAGE_TESTS"] === undefined ? 50 : 0);
}, 1_800_000);
