import { describe, expect, test } from "bun:test";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Route } from "playwright-core";
import { until } from "../../support/wait.ts";
import { chromiumPath, flawsOf } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";
import { password, type TeamTab } from "./team-tab.ts";

// Goal: the console says what an action will do, how far it is, and what has become of it.

/** Passes the next write on, and returns its route without an answer. */
async function withholdAnswer(tab: TeamTab, click: string): Promise<[Route, object]> {
  const { promise, resolve } = Promise.withResolvers<[Route, object]>();
  let isFirst = true;
  await tab.see("healthy", "header");
  await tab.route("**/v1/**", async (route) => {
    const sent = route.request();
    if (sent.method() === "GET" || !isFirst) return route.continue();
    isFirst = false;
    const response = await fetch(sent.url(), { method: sent.method(), headers: sent.headers() });
    resolve([route, (await response.json()) as object]);
  });
  await tab.click(click);
  return promise;
}

/** Makes the page load its data again, and waits until it has drawn the answer for `path`. */
async function reload(tab: TeamTab, path: string): Promise<void> {
  const asked = tab.page.waitForRequest(`**/v1/${path}*`);
  await tab.page.evaluate(`dispatchEvent(new Event("reload"))`);
  await (await (await asked).response())!.finished();
  await tab.page.evaluate(`fetch("intercepted")`);
}

describe.skipIf(chromiumPath === null)("the console", () => {
  const site = new OpenConsole();

  test("says within 3 s that its data is old while its server hangs", async () => {
    await using tab = await site.open("#cluster");
    await tab.page.clock.install({ time: 0 });
    await tab.page.clock.pauseAt(3_600_000);
    await tab.page.reload();
    const runUntil = (what: string, isDone: () => boolean | Promise<boolean>) =>
      until(what, () => tab.page.clock.runFor(100).then(isDone));
    await runUntil("a status", async () => (await tab.page.title()).includes("healthy"));
    let isAsked = false;
    await tab.route(/v1\/(status|figures)/, (route) => {
      isAsked ||= route.request().url().endsWith("figures");
    });
    await runUntil("the next request", () => isAsked);
    // The page asks one second after the last answer.
    await tab.page.clock.runFor(1_900);
    expect(await tab.page.textContent("header [role=status]")).toBe("Data is old");
    await tab.see("has not answered since", ".note");
    await tab.page.clock.resume();
    await tab.page.unrouteAll();
    await tab.page.evaluate(`dispatchEvent(new Event("reload"))`);
    await tab.see("1 of 1 healthy", "header");
  });

  test("shows the progress of a stalled backup on each page, cancels it, and reports a broken one", async () => {
    let response!: ServerResponse;
    await using proxy = createServer((_, started) => {
      response = started.writeHead(200, {
        "Content-Type": "application/vnd.sqlite3",
        "Content-Length": 4096,
        "Access-Control-Allow-Origin": "*",
      });
      response.write(new Uint8Array(1024));
    });
    using _ = { [Symbol.dispose]: () => proxy.closeAllConnections() };
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    await using tab = await site.open("#cluster");
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/`;
    await tab.route("**/v1/snapshot", (route) => route.continue({ url }));
    await tab.click("Download backup");
    await tab.see("1 KiB of 4 KiB");
    await tab.go("#locks");
    await tab.see("Locks and leases", "h1");
    expect(await flawsOf(tab.page)).toEqual([]);
    await tab.check("download");
    await Promise.all([tab.page.waitForEvent("requestfailed"), tab.click("Cancel")]);
    expect(await tab.page.textContent("main")).not.toContain("Download backup");
    await tab.go("#cluster");
    await tab.click("Download backup");
    await tab.see("1 KiB of 4 KiB");
    response.destroy();
    await tab.see("No file was saved", "[role=alert]");
  });

  test.each([
    ["#cluster", "Download backup", "**/v1/snapshot"],
    ["#keys?folder=export/", "Export", "**/v1/kv?*limit=10000*"],
  ])("on %s keeps the failure of %s during and after the outage", async (hash, button, path) => {
    await site.client.put("export/a", "1");
    await using tab = await site.open(hash);
    await tab.see("healthy", "header");
    await tab.route(path, (route) => route.abort());
    await tab.click(button);
    await tab.see("does not answer", "[role=alert]");
    await tab.route("**/v1/status", (route) => route.fulfill({ status: 502 }));
    await tab.see("No status", "header");
    await tab.page.unrouteAll();
    await tab.see("healthy", "header");
    expect(await tab.textsOf("[role=alert]")).toEqual([expect.stringContaining("No file was saved")]);
  });

  test("names the users of a role, and warns before a grant of admin", async () => {
    const { users, roles } = site.client;
    await roles.add("shop");
    await roles.grant("shop", "read", { prefix: "shop/" });
    for (const name of ["<b>ann", "bob", "eve"]) await users.add(name, null);
    for (const name of ["<b>ann", "bob"]) await users.grant(name, "shop");
    await using tab = await site.open("#users");
    for (const button of ["Delete role shop", 'Revoke read prefix "shop/" from shop']) {
      await tab.click(button);
      await tab.see("2 users: <b>ann, bob.", "dialog");
      await tab.click("Cancel");
    }
    await tab.click("Grant a role to eve");
    await tab.page.selectOption("[name=role]", "admin");
    await tab.see("eve can then read and change all keys", "dialog [role=alert]");
    await tab.page.selectOption("[name=role]", "shop");
    await tab.page.waitForSelector("dialog [role=alert]", { state: "detached" });
  });

  test("counts the keys that the revocation of a lock deletes", async () => {
    await site.client.elect("counted", "worker", { ttlMs: 600_000 });
    const [{ lease }] = await Array.fromAsync(site.client.scan({ prefix: "counted/" }));
    await Promise.all(Array.from({ length: 50 }, (_, at) => site.client.put(`also/${at}`, "", { lease })));
    await using tab = await site.open("#locks");
    for (const button of ["Revoke the lock counted", `Revoke lease ${lease}`]) {
      await tab.click(button);
      await tab.see(/has 51 keys: also\/0, .* and 48 more/, "dialog");
      await tab.click("Cancel");
    }
  });

  test.each(["late", "lost"])("reports no failure of a revocation whose answer is %s", async (fate) => {
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    await using tab = await site.open("#locks");
    await tab.click(`Revoke lease ${lease}`);
    const [route, json] = await withholdAnswer(tab, "Revoke");
    await reload(tab, "leases");
    expect(await tab.page.locator("dialog").count()).toBe(1);
    await (fate === "late" ? route.fulfill({ json }) : route.abort());
    await tab.page.getByText(lease).first().waitFor({ state: "detached" });
    expect(await tab.textsOf("[role=alert]")).toEqual([]);
  });

  test.each([
    ["an undo", ["Changes of the keys that start with undone/", "Undo revision NEWEST"], "Undo 1 key"],
    ["a rollback", ["Roll back the keys that start with undone/"], "Roll back 1 key"],
    ["an undo of a deletion", ["Delete all keys that start with undone/", "Delete"], "Undo this deletion"],
  ])("finds out that %s whose answer is lost is done", async (kind, buttons, last) => {
    await site.client.put("undone/a", "old");
    const revision = await site.client.put("undone/a", "new");
    await using tab = await site.open("#keys?folder=undone/");
    for (const name of buttons) await tab.click(name.replace("NEWEST", `${revision}`));
    if (kind === "a rollback") await tab.page.keyboard.type(`${revision - 1}\n`);
    await tab.button(last).waitFor();
    const [route] = await withholdAnswer(tab, last);
    await route.abort();
    await tab.see(/Done|may have been saved/, "dialog");
    expect(await tab.textsOf("[role=alert]")).toEqual([]);
  });

  test("does not say that an undo is impossible, if it may have been made", async () => {
    const revision = await site.client.put("doubt/a", "first");
    await using tab = await site.open("#keys?folder=doubt/");
    await tab.click("Changes of the keys that start with doubt/");
    await tab.click(`Undo revision ${revision}`);
    await tab.button("Undo 1 key").waitFor();
    const [route] = await withholdAnswer(tab, "Undo 1 key");
    await site.client.put("doubt/a", "later");
    await route.abort();
    await tab.button("Undo 1 key").waitFor({ state: "detached" });
    const undo = tab.page.getByRole("dialog", { name: "Undo revision" });
    expect(await undo.textContent()).toMatch(/probably by your undo.*may have been saved/);
    expect(await undo.locator(".bad, table").count()).toBe(0);
  });

  test.each([
    ["taken", "exists already"],
    ["a:b", "a name must not"],
  ])("is certain that it has not added the user %j", async (name, reason) => {
    if (name === "taken") await site.client.users.add(name, null);
    await using tab = await site.open("#users");
    await tab.click("New user");
    for (const [field, text] of Object.entries({ name, password, again: password }))
      await tab.page.fill(`[name=${field}]`, text);
    await tab.click("Add");
    await tab.see(reason, "dialog [role=alert]");
    expect(await tab.page.textContent("dialog")).not.toContain("may have been saved");
  });

  test("returns from a page that another writer has emptied", async () => {
    await Promise.all(Array.from({ length: 50 }, (_, at) => site.client.put(`paged/a${at}`, "")));
    await Promise.all(Array.from({ length: 2 }, (_, at) => site.client.put(`paged/z${at}`, "")));
    await using tab = await site.open("#keys?folder=paged/");
    await tab.click("Next");
    await tab.see("z0", ".folder td");
    await site.client.deleteRange({ prefix: "paged/z" });
    await tab.see("a0", ".folder td");
  });

  test("keeps the buttons of a long undo in sight", async () => {
    await Promise.all(Array.from({ length: 300 }, (_, at) => site.client.put(`long/${at}`, "")));
    await site.client.deleteRange({ prefix: "long/" });
    await using tab = await site.open("#keys?folder=long/");
    await tab.click("Changes of the keys that start with long/");
    await tab.page.getByRole("button", { name: "Undo revision" }).first().click();
    const { y, height } = (await tab.button("Undo 300 keys").boundingBox())!;
    expect(y + height).toBeLessThan(720);
    await tab.check("long-undo");
  });

  test("shows as bytes only what is no text", async () => {
    await site.client.put("é/cut", `${"é".repeat(60)}\nrest`);
    await site.client.put(Uint8Array.of(...Buffer.from("é/"), 0xff, 0xfe), "bytes");
    await using tab = await site.open("#keys?folder=é/");
    await tab.see("bytes", ".folder td");
    expect(await tab.textsOf(".folder td")).toEqual(["cut", `${"é".repeat(60)}…`, "\\xff\\xfe", "bytes"]);
  });

  test("says that a search has no hit", async () => {
    await using tab = await site.open("#keys?prefix=nowhere");
    await tab.see("No key contains this text", ".matches");
    await tab.go("#locks");
    await tab.page.getByLabel("Prefix of the locks").fill("nowhere");
    // Each status renders the page again, which must keep what is typed.
    for (const _ of [1, 2]) await tab.page.waitForResponse(/v1\/status/);
    await tab.page.keyboard.press("Enter");
    await tab.see("Nobody holds a lock with this prefix");
  });

  test("keeps a watch paused during a visit to one of its keys", async () => {
    await using tab = await site.open("#watch?prefix=paused/");
    await tab.see("Live");
    await site.client.put("paused/a", "");
    await tab.see("paused/a", "td");
    await tab.click("Pause");
    await tab.page.getByRole("link", { name: "paused/a" }).click();
    await tab.see("paused/a", "[aria-label=Key] h2");
    await site.client.put("paused/b", "");
    await tab.page.goBack();
    await tab.see("Paused", ".badge");
    await tab.click("Continue");
    await tab.see("paused/b", "td");
  });

  test("takes the word none, which the field TTL mentions, as no TTL", async () => {
    await site.client.put("lasting", "1", { ttlMs: 600_000 });
    await using tab = await site.open("#keys?key=lasting");
    await tab.edit();
    await tab.page.fill("[name=ttl]", "none");
    await tab.save();
    await tab.see("Expiresnever");
  });
});
