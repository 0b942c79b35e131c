import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { patient, startAll, withHttp } from "../standby/sites.ts";
import { chromiumPath, fillLogin, flawsOf, launchBrowser } from "./browser.ts";

afterAll(cleanUp);

const browserTest = test.skipIf(chromiumPath === null);

browserTest("the page Keys follows changes and keeps a draft, and a lease shows its keys", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const url = withHttp(cluster);
  startAll(cluster);
  const client = cluster.client(patient);
  await client.put("app/b", "first");
  await using browser = await launchBrowser();
  const page = await browser.newPage();
  const shows = (text: string) => page.locator('[aria-label="Key"] pre').getByText(text).waitFor();
  await page.goto(`${url}/#keys?key=app/b`);
  await shows("first");
  await page.getByRole("link", { name: "b", exact: true }).focus();
  await client.put("app/a", "1", { lease: await client.leases.grant({ ttlMs: 600_000 }) });
  await client.put("app/b", "second");
  await shows("second");
  await page.getByRole("link", { name: "a", exact: true }).waitFor();
  expect(await page.locator('a:focus[aria-current="true"]').innerText()).toBe("b");

  await page.getByRole("button", { name: "Edit" }).click();
  await page.locator(".cm-content").fill("draft");
  await client.put("app/b", "third");
  await shows("third");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByRole("button", { name: "Overwrite" }).waitFor();
  expect(await page.locator(".cm-content").innerText()).toBe("draft");
  expect(await client.get("app/b")).toBe("third");

  await page.goto(`${url}/#locks`);
  await page.locator('[aria-label="Leases"]').getByRole("link", { name: "app/a" }).waitFor();
});

browserTest(
  "the tree tells an outage once, and a new database's value replaces that of the same revision",
  async () => {
    await using cluster = new Cluster({ nodes: 1 });
    const url = withHttp(cluster);
    startAll(cluster);
    await cluster.client(patient).put("a/b/c", "old");
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    const value = page.locator('[aria-label="Key"] pre');
    await page.goto(`${url}/#keys?key=a/b/c`);
    await value.getByText("old").waitFor();
    await page.getByRole("link", { name: "c", exact: true }).waitFor();
    const [server] = cluster.servers;
    await server.kill9();
    // The page must not see the new database before it has the key.
    await page.context().setOffline(true);
    await page.getByRole("button", { name: "Reload" }).click();
    await page.locator('.entries > ul > li > [role="alert"], .entries > [role="alert"]').waitFor();
    await page.locator('[aria-label="Key"]').getByRole("alert").waitFor();
    rmSync(cluster.dataDir(0), { recursive: true });
    startAll(cluster);
    await cluster.client(patient).put("a/b/c", "new");
    const errors = await page.locator(".tree").getByRole("alert").count();
    await page.context().setOffline(false);
    await page.locator('[aria-label="Key"]').getByRole("alert").waitFor({ state: "detached" });
    expect([errors, await value.innerText()]).toEqual([1, "new"]);
  },
);

browserTest(
  "without a quorum, refused writes are no throughput, and the dead members are on the screen",
  async () => {
    await using cluster = new Cluster({ nodes: 3 });
    const url = withHttp(cluster);
    startAll(cluster);
    await cluster.client(patient).put("a", "1");
    await cluster.awaitEqual();
    for (const server of cluster.servers.slice(1)) await server.kill9();
    await using browser = await launchBrowser();
    const page = await browser.newPage({ viewport: { width: 1280, height: 600 } });
    await page.goto(url);
    await page.getByText("finds no leader").waitFor();
    const figures = async () => (await fetch(`${url}/v1/figures`)).json();
    const before = await figures();
    await expect(cluster.client().put("a", "2", { timeoutMs: 3000 })).rejects.toThrow();
    const after = await figures();
    expect(after.refusals).toBeGreaterThan(before.refusals);
    expect(after.writes).toBe(before.writes);
    const { y, height } = await page.locator('[aria-label="Members"] tbody').boundingBox();
    expect(y + height).toBeLessThan(600);
    expect(await flawsOf(page)).toEqual([]);
  },
);

browserTest("the list of changes has values, no empty column, and no undo of a lock's key", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const url = withHttp(cluster);
  startAll(cluster);
  const client = cluster.client(patient);
  await client.put("app/port", "8080");
  await client.put("app/port", "<b>8081</b>");
  await (await client.lock("app/deploy")).release();
  await client.put("app/theme", "dark ".repeat(50));
  await client.delete("app/port");
  await using browser = await launchBrowser();
  const page = await browser.newPage();
  await page.goto(`${url}/#keys?prefix=app/`);
  await page.getByRole("button", { name: "Changes of" }).click();
  await page.getByRole("button", { name: "Undo revision 2" }).waitFor();
  const cells = (column) => page.locator(`dialog td[data-column="${column}"]`).allInnerTexts();
  expect(await page.locator("dialog th").allTextContents()).toEqual([
    "Revision",
    "Time",
    "Change",
    "Value",
    "Actions",
  ]);
  expect(await cells("Actions")).toEqual(["Undo", "Undo", "", "", "Undo", "Undo"]);
  const values = await cells("Value");
  expect([values[0], ...values.slice(4)]).toEqual(["was <b>8081</b>", "<b>8081</b>\nwas 8080", "8080"]);
  expect(await flawsOf(page)).toEqual([]);
});

browserTest(
  "the page Cluster says that backups and authentication are off, and only while they are",
  async () => {
    await using cluster = new Cluster({ nodes: 1 });
    const url = withHttp(cluster);
    startAll(cluster);
    const client = cluster.client(patient);
    await client.put("a", "1");
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    await page.goto(url);
    const summary = page.locator(".summary");
    expect(await summary.innerText()).toMatch(/Automatic backups are off.* Authentication is disabled/);
    expect(await page.locator(".note.warn, .note.bad").count()).toBe(0);
    await cluster.stop(0);
    cluster.configure(0, undefined, { backup: { to: temporaryDirectory() } });
    cluster.restart(0);
    await summary.getByText("Last backup").waitFor();
    expect(await summary.innerText()).not.toContain("backups are off");
    await client.users.add("root", "long-enough-password");
    await client.users.grant("root", "admin");
    await client.auth.enable();
    await page.reload();
    await fillLogin(page, "root", "long-enough-password");
    await page.getByRole("button", { name: "Log in" }).click();
    expect(await summary.innerText()).not.toContain("Authentication");
  },
);
