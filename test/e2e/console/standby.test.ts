import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { Sites, startAll, wipe, withHttp } from "../standby/sites.ts";
import { chromiumPath, flawsOf, launchBrowser } from "./browser.ts";

afterAll(cleanUp);

test.skipIf(chromiumPath === null)(
  "the consoles of both sites show role and lag, and the cause of a halt",
  async () => {
    await using sites = new Sites();
    const { source, standby } = sites;
    const [sourceUrl, url] = [withHttp(source), withHttp(standby)];
    await sites.start();
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    const card = page.locator('[aria-label="Sites"]');
    await page.goto(sourceUrl);
    await card.getByText(standby.endpoints).waitFor();
    expect(await flawsOf(page)).toEqual([]);

    await page.goto(`${url}/#keys?key=seeded`);
    await page.getByText(`This cluster is a standby. Make changes at kvraft://${source.endpoints}`).waitFor();
    await page.getByRole("heading", { name: "seeded" }).waitFor();
    expect(await page.getByRole("button", { name: "Delete", disabled: false }).count()).toBe(0);
    await page.goto(`${url}/#cluster`);
    await card.getByText("Standby lag").waitFor();
    await wipe(source);
    startAll(source);
    await card.locator(".note.bad").getByText("promote --force").waitFor();
    for (const width of [1200, 360]) {
      await page.setViewportSize({ width, height: 720 });
      expect(await flawsOf(page)).toEqual([]);
      if (process.env["SCREENSHOTS"])
        await page.screenshot({ path: `${process.env["SCREENSHOTS"]}/standby-${width}.png`, fullPage: true });
    }
  },
);
