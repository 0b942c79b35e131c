import { describe, expect, test } from "bun:test";
import type { Route } from "playwright-core";
import { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { chromiumPath } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";

// Goal: what the console says is true, also when a proxy or the cluster fails, and it offers nothing that must fail.

describe.skipIf(chromiumPath === null)("the statements of the console", () => {
  const site = new OpenConsole();

  test("a lock with much data below its name is listed, and so is the next one", async () => {
    for (const part of ["-a", "-b", "z"]) await site.client.put(`images/${part}`, "v".repeat(1024 * 1024));
    await using _images = await site.client.lock("images");
    await using _report = await site.client.lock("report");
    await using tab = await site.open("#locks");
    await tab.page.waitForSelector("[aria-label=Locks] :is(td, .empty)");
    expect(await tab.textsOf("td[data-column=Lock]")).toEqual(["images", "report"]);
  });

  test.each([401, 403, 404, 429])("a watch has no gap after a proxy's %d", async (status) => {
    await using tab = await site.open(`#watch?prefix=${status}/`);
    await tab.see("Live");
    await site.client.put(`${status}/a`, "");
    await tab.see(`${status}/a`, "td");
    await tab.click("Pause");
    await site.client.put(`${status}/b`, "");
    await tab.route("**/v1/watch*", (route) => route.fulfill({ status, json: { error: { code: status } } }));
    await tab.click("Continue");
    await tab.see(`status ${status}`, ".note");
    await tab.page.unrouteAll();
    await tab.see(`${status}/b`, "td");
    expect(await tab.textsOf("td[data-column=Key], .note")).toEqual([`${status}/b`, `${status}/a`]);
  });

  test.each(["Back", "the menu"])(
    "a watch has no gap after a visit to one of its keys and %s",
    async (way) => {
      await using tab = await site.open("#watch?prefix=visit/");
      await tab.see("Live");
      await site.client.put("visit/a", "");
      await tab.page.getByRole("link", { name: "visit/a" }).click();
      await tab.see("visit/a", "[aria-label=Key] h2");
      await site.client.put("visit/b", "");
      await (way === "Back" ? tab.page.goBack() : tab.page.getByRole("link", { name: "Watch" }).click());
      await tab.see("Live");
      await site.client.put("visit/c", "");
      await tab.see("visit/c", "td");
      expect(await tab.textsOf("td[data-column=Key]")).toEqual(["visit/c", "visit/b", "visit/a"]);
      await tab.click("Start again");
      await tab.see("0 received");
    },
  );

  test("a watch whose first connection is refused has no gap, and says where it has begun", async () => {
    await using tab = await site.open("#cluster");
    await tab.see("healthy", "header");
    await tab.route("**/v1/watch*", (route) => route.fulfill({ status: 429 }));
    await tab.go("#watch?prefix=late/");
    await tab.see("keeps trying", ".note");
    const revision = await site.client.put("late/a", "");
    await tab.page.unrouteAll();
    await tab.see("late/a", "td");
    await tab.see(`after revision ${revision - 1}.`, ".note");
  });

  test("the search continues after an outage", async () => {
    await site.client.put("hay/needle", "");
    await using tab = await site.open("#keys");
    await tab.route("**/v1/kv?*", (route) => route.fulfill({ status: 502 }));
    await tab.page.getByRole("searchbox").fill("needle");
    await tab.see("status 502", ".matches");
    await tab.page.unrouteAll();
    await tab.see("hay/needle", ".matches a");
    expect(await tab.textsOf(".matches [role=alert]")).toEqual([]);
  });

  test("a proxy's 404 does not mean that a key is missing", async () => {
    await site.client.put("present", "");
    await using tab = await site.open("#cluster");
    await tab.route("**/v1/kv/*", (route) => route.fulfill({ status: 404 }));
    await tab.go("#keys?key=present");
    await tab.see("status 404", "[aria-label=Key]");
    expect(await tab.page.textContent("main")).not.toContain("does not exist");
  });

  test("the page Users follows the command line", async () => {
    await site.client.users.add("ann", "a long password");
    await using tab = await site.open("#users");
    await tab.see("ann", "td");
    await site.client.roles.add("shop");
    await site.client.users.grant("ann", "shop");
    await tab.see("annshop", "tr");
    await tab.see("shop", "[aria-label=Roles] td");
  });

  test("the errors of an outage go when it ends, except that of a download", async () => {
    await using cluster = new Cluster({ nodes: 2 });
    const [url] = await startWithHttp(cluster);
    await cluster.client({ timeoutMs: 30_000 }).roles.add("shop");
    await cluster.kill9(1);
    await using backup = await site.open("#cluster", url);
    await backup.see("No leader", "header");
    await backup.click("Download backup");
    await using users = await site.open("#users", url);
    const tabs = [backup, users];
    for (const tab of tabs) await tab.page.getByRole("alert").first().waitFor();
    cluster.restart(1);
    await users.see("shop", "td");
    await users.page.getByRole("alert").first().waitFor({ state: "detached" });
    await backup.see("2 of 2 healthy", "header");
    expect(await backup.textsOf("[role=alert]")).toEqual([expect.stringContaining("No file was saved")]);
  });

  test("a download that fails after a change of the page says so", async () => {
    await using tab = await site.open("#cluster");
    const { promise: held, resolve } = Promise.withResolvers<Route>();
    await tab.route("**/v1/snapshot", resolve);
    await tab.click("Download backup");
    await tab.go("#locks");
    await tab.see("Locks and leases", "h1");
    await (await held).abort();
    await tab.see("Download backup: The server does not answer", "[role=alert]");
    await tab.check("late-failure");
    await tab.click("Dismiss");
    await tab.page.getByRole("alert").waitFor({ state: "detached" });
  });

  test("the search finds a backslash and an invisible character, typed or escaped", async () => {
    for (const key of ["win/C:\\temp\\x41", "fa/می\u200cروم"]) await site.client.put(key, "");
    await using tab = await site.open("#keys");
    const [windows, persian] = ["win/C:\\\\temp\\\\x41", "fa/می\\xe2\\x80\\x8cروم"];
    for (const [part, key] of [
      [":\\temp", windows],
      ["\u200cرو", persian],
      [":\\\\TEMP", windows],
      ["\\x8cرو", persian],
      ["p\\x41", windows],
    ]) {
      await tab.page.getByRole("searchbox").fill(part);
      await until(`the search for ${part}`, async () => (await tab.textsOf(".matches a")).join() === key);
      await tab.see("No key starts with", ".folder .empty");
    }
  });

  test("Undo is not offered for a key whose TTL or lease has ended", async () => {
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    await site.client.put("leased", "1", { lease });
    await site.client.leases.revoke(lease);
    await site.client.put("expired", "1", { ttlMs: 1_000 });
    await using tab = await site.open("#keys");
    for (const [key, reason] of [
      ["expired", "Its TTL has expired"],
      ["leased", "Its lease has ended"],
    ]) {
      await tab.go(`#keys?key=${key}`);
      await tab.see(reason, "[aria-label=Key]");
      expect(await tab.button("Undo").count()).toBe(0);
    }
  });

  test("a download has the name of its key", async () => {
    await using tab = await site.open("#keys");
    for (const [key, value, name] of [
      ["app/config.json", "{}", "config.json"],
      ["app/db:host", "a", "db-host.txt"],
      ["app/../", "\0", "value.bin"],
    ]) {
      await site.client.put(key, value);
      await tab.go(`#keys?key=${key}`);
      await tab.see(key, "[aria-label=Key]:has(pre) h2");
      const [download] = await Promise.all([tab.page.waitForEvent("download"), tab.click("Download")]);
      expect(download.suggestedFilename()).toBe(name);
    }
  });
});
