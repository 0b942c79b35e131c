import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { chromiumPath, flawsOf, launchBrowser } from "./browser.ts";

// Goal: every place where an operator looks names a slow disk. Method: injection/faults.ts delays one server's syncs.

afterAll(cleanUp);

test("status, health, the log and the console name the slow disk of a follower", async () => {
  await using cluster = new Cluster({ timings: steadyTimings });
  const addresses = freePorts(3).map((port) => `127.0.0.1:${port}`);
  const slow = (at: number) => join(cluster.directory, `slow${at}`);
  for (const [at, server] of cluster.servers.entries()) {
    server.environment = { KVRAFT_TEST_SLOW: slow(at), KVRAFT_HTTP_LISTEN: addresses[at]! };
    server.start();
  }
  const sick = ((await cluster.awaitLeader(30_000)) + 1) % 3;
  await cluster.awaitEqual();
  writeFileSync(slow(sick), "");
  await using client = cluster.client();
  const sentence = "the disk needs \\d{3} ms for a sync, the others [\\d.]+ ms";
  const isNamed = async () => {
    await client.put("k", "v");
    const { syncMs = 0, findings } = (await client.status())[sick]!;
    return syncMs >= 400 && new RegExp(sentence).test(`${findings}`);
  };
  await until("the library names the disk", isNamed, 30_000);

  const line = `${cluster.address(sick)}: ${sentence}\n`;
  const [status, health] = [await cluster.cli(["status"]), await cluster.cli(["health", "--wait", "20s"])];
  expect(status.stdout).toMatch(new RegExp(`^ADDRESS .* LOG +SYNC +RTT +LOOP +VERSION\n[^]*\n${line}`));
  expect(health.stdout).toMatch(new RegExp(`^healthy: [^]*\n  ${line}`));
  expect([status.code, health.code]).toEqual([0, 0]);
  expect(cluster.servers[sick]!.log.match(/warn +On this member the disk needs/g)).toHaveLength(1);
  expect(await (await fetch(`http://${addresses[sick]}/v1/status`)).text()).toMatch(new RegExp(sentence));

  if (chromiumPath === null) return;
  await using browser = await launchBrowser();
  const page = await browser.newPage();
  await page.goto(`http://${addresses[0]}/#cluster`);
  await page
    .locator("tr", { hasText: cluster.address(sick) })
    .getByText("Slow")
    .waitFor();
  const note = page.locator("li").filter({ hasText: new RegExp(sentence) });
  expect(await note.textContent()).toContain(cluster.address(sick));
  expect(await flawsOf(page)).toEqual([]);
});
