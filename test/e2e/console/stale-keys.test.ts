import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { awaitTrouble, killAll, patient, Sites, startAll, wipe, withHttp } from "../standby/sites.ts";
import { chromiumPath, flawsOf, launchBrowser } from "./browser.ts";

afterAll(cleanUp);

const browserTest = test.skipIf(chromiumPath === null);
const withAge = /Stale data.*was at most [1-9]\d* (s|min) old/;

/** Opens a key, and waits for the tree, the value, the history and the note. */
async function expectStale(page, url: string, note: RegExp): Promise<void> {
  await page.goto("about:blank");
  await page.goto(`${url}/#keys?key=seeded`);
  await page.getByRole("status").filter({ hasText: note }).waitFor();
  await page.getByRole("link", { name: "seeded" }).waitFor();
  await page.locator('[aria-label="Key"]').getByText("Modified").waitFor();
  await page.locator('[aria-label="History"] tbody tr').first().waitFor();
  expect(await page.getByRole("alert").count()).toBe(0);
}

browserTest(
  "the page Keys shows a standby without its source, and a halted one, whose page Watch ends",
  async () => {
    await using sites = new Sites();
    const { source, standby } = sites;
    const url = withHttp(standby);
    await sites.start();
    await using browser = await launchBrowser();
    const [page, watchPage] = [await browser.newPage(), await browser.newPage()];
    await watchPage.goto(`${url}/#watch`);
    await killAll(source);
    await awaitTrouble(standby, "unreachable");
    await expectStale(page, url, withAge);
    await wipe(source);
    startAll(source);
    await watchPage.getByRole("alert").getByText("promote --force").waitFor();
    await expectStale(page, url, /was at most.*Only stale reads are possible/);
    for (const width of [1200, 360]) {
      await page.setViewportSize({ width, height: 720 });
      expect(await flawsOf(page)).toEqual([]);
      if (process.env["SCREENSHOTS"])
        await page.screenshot({ path: `${process.env["SCREENSHOTS"]}/stale-${width}.png` });
    }
  },
);

browserTest("the page Keys shows a fenced cluster", async () => {
  await using sites = new Sites();
  const url = withHttp(sites.source);
  await (await sites.start()).atStandby.standby.promote();
  await using browser = await launchBrowser();
  await expectStale(await browser.newPage(), url, /is of unknown age.*fenced/);
});

browserTest("the page Keys shows a member without a quorum, and current data when that is back", async () => {
  await using cluster = new Cluster({ nodes: 2 });
  const url = withHttp(cluster);
  startAll(cluster);
  const client = cluster.client(patient);
  await client.put("seeded", "1");
  await cluster.awaitEqual();
  await cluster.servers[1].kill9();
  await using browser = await launchBrowser();
  const page = await browser.newPage();
  await expectStale(page, url, /Stale data/);
  startAll(cluster);
  await client.put("later", "2");
  await page.getByRole("link", { name: "later" }).waitFor();
  await page.getByText("Stale data").waitFor({ state: "detached" });
});
