import { describe, expect, test } from "bun:test";
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { until } from "../../support/wait.ts";
import { chromiumPath } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";

// Goal: a dialog says what its change will do, shows all that it is about, and fits on a phone.

describe.skipIf(chromiumPath === null)("dialogs of the console", () => {
  const site = new OpenConsole();
  const putMany = (prefix: string, length: number) =>
    site.client.batch(
      Array.from({ length }, (_, at) => ({ type: "put", key: prefix + (100 + at), value: "1" })),
    );

  test("Roll back counts each kind, lists all keys on request, and says of no missing key that it stays", async () => {
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    const good = await site.client.put("many/leased", "1", { lease });
    await site.client.leases.revoke(lease);
    await putMany("many/", 45);
    await using tab = await site.open("#keys?folder=many/");
    await tab.click("Roll back the keys that start with many/");
    await tab.page.keyboard.type(`${good}\n`);
    await tab.see(/45 to delete, 1 skipped.*many\/leasedis left alone.*21 of 46 keys/, "dialog");
    await tab.click("Show all");
    await tab.see("many/144", "dialog");
    await tab.click("Roll back 45 keys");
    await tab.see("Rolled back 45 keys", "dialog");
  });

  test.each([
    ["10 minutes ago", "To revision"],
    ["2020-01-02 08:00 UTC", "To revision"],
    ["2020-01-02 08:00", "has no time zone"],
  ])("Roll back reads %j as the command does", async (moment, wanted) => {
    await site.client.put("moment/a", "1");
    await using tab = await site.open("#keys?folder=moment/");
    await tab.click("Roll back the keys that start with moment/");
    await tab.page.keyboard.type(`${moment}\n`);
    await tab.see(wanted, "dialog");
  });

  test("Restore this value says what becomes of a TTL", async () => {
    const revision = await site.client.put("expiring", "1", { ttlMs: 600_000 });
    await using tab = await site.open("#keys?key=expiring");
    await tab.button("Edit").waitFor();
    await tab.click(`Show revision ${revision}`);
    await tab.see("keeps its present TTL", "dialog");
    for (const name of ["Close", "Delete"]) await tab.click(name);
    await tab.see("was deleted");
    await tab.click(`Show revision ${revision}`);
    await tab.see(/had a TTL.*never expires/, "dialog");
  });

  test("Revoke follows the keys of its lease", async () => {
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    await using tab = await site.open("#locks");
    await tab.click(`Revoke lease ${lease}`);
    await tab.see("The lease has 0 keys", "dialog");
    await site.client.put("attached", "1", { lease });
    await tab.see("The lease has 1 key: attached", "dialog");
  });

  test("names that differ in their spaces look different in tables and titles", async () => {
    for (const role of ["c  d", "c d"]) await site.client.roles.add(role);
    await using tab = await site.open("#users");
    await tab.see("c d");
    expect(await tab.page.locator("td b").allInnerTexts()).toContainValues(["c  d", "c d"]);
    await tab.page.locator('[aria-label="Delete role c  d"]').click();
    expect(await tab.page.locator("dialog h2").innerText()).toBe("Delete role c  d");
  });

  test("a new user gets a URL that works, and the list tells who has two passwords or none", async () => {
    await site.client.users.add("certified", null);
    await using tab = await site.open("#users");
    for (const name of ["New user", "URL for an application"]) await tab.click(name);
    await tab.page.fill("[name=name]", "app");
    await tab.click("Add");
    const url = await tab.page.textContent("dialog pre");
    expect(url).toMatch(new RegExp(`^kvraft://app:\\w{24}@${site.cluster.address(0)}$`));
    await using client = makeKVClient(url);
    expect(await client.get("missing")).toBeUndefined();
    await tab.click("Close");
    await site.client.users.rotatePassword("app", "a second password");
    await tab.see(/apptwo passwords.*certifiedno password/);
  });

  test("a prefix without a separator needs a confirmation", async () => {
    await site.client.roles.add("shop");
    await using tab = await site.open("#users");
    await tab.click("Grant a permission to shop");
    await tab.page.fill("[name=Prefix]", "shop");
    await tab.click("Grant");
    await tab.see("does not end with a separator", "dialog");
    expect((await site.client.roles.show("shop")).permissions).toEqual([]);
  });

  test("New key proposes the prefix of a search, and Back restores the search field", async () => {
    await using tab = await site.open("#keys?prefix=first");
    await tab.go("#keys?prefix=app/te");
    const search = tab.page.getByLabel("Search", { exact: true });
    await tab.click("New key");
    expect(await tab.page.inputValue("[name=key]")).toBe("app/");
    await tab.click("Cancel");
    await search.focus();
    await tab.page.goBack();
    await until("the earlier search", async () => (await search.inputValue()) === "first");
  });

  test.each(["wide/249", "wide/z/deep"])("the tree has the open key %s behind 100 others", async (key) => {
    await putMany("wide/", 150);
    await site.client.put(key, "1");
    await using tab = await site.open(`#keys?key=${key}`);
    await tab.button("Show more").waitFor();
    await tab.see(key.split("/").at(-1), ".tree a[aria-current=true]");
    await site.client.delete(key);
    await tab.page.locator(".tree a[aria-current=true]").waitFor({ state: "detached" });
  });

  test("on a phone, a conflict's warning has whole lines, and long names stay in their dialog", async () => {
    const name = "a".repeat(60);
    await site.client.roles.add(name);
    await site.client.users.add(name, "a long password");
    await using tab = await site.edit(name, "");
    await tab.page.setViewportSize({ width: 360, height: 720 });
    const overflowing = () =>
      tab.page.evaluate(`[...document.querySelectorAll("dialog, dialog :is(h2, p, select)")]
        .filter((each) => each.scrollWidth > each.clientWidth + 1 || each.getBoundingClientRect().right > 360)
        .map((each) => each.outerHTML.slice(0, 80))`);
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    await site.client.put(name, "theirs", { lease });
    await tab.click("Save");
    const warning = tab.page.getByText("The key now has the lease");
    expect((await warning.boundingBox()).width).toBeGreaterThan(250);
    expect(await overflowing()).toEqual([]);
    await tab.click("Discard my change");
    await tab.go("#users");
    for (const action of ["Grant a role to", "Password of", "Delete user", "Grant a permission to"]) {
      await tab.click(`${action} ${name}`);
      expect(await overflowing(), action).toEqual([]);
      await tab.click("Cancel");
    }
  });
});
