import { describe, expect, test } from "bun:test";
import { hostname } from "node:os";
import { until } from "../../support/wait.ts";
import { chromiumPath, flawsOf } from "./browser.ts";
import { headersFor } from "./console-command.ts";
import { OpenConsole } from "./open-console.ts";
import type { TeamTab } from "./team-tab.ts";

// Goal: an ordinary gesture changes only what the user means to change, and a dialog says what its change does.

/** Returns a list that gets the page's requests which may change something. */
function writesOf({ page }: TeamTab): string[] {
  const writes: string[] = [];
  page.on("request", (sent) => {
    if (sent.method() !== "GET" && !sent.url().includes("dryRun")) writes.push(sent.method());
  });
  return writes;
}

/** The second click comes when the text `next` has appeared. */
async function doubleClick(tab: TeamTab, name: string, next: string): Promise<void> {
  await tab.click(name);
  await tab.see(next, "button");
  await tab.page.mouse.down({ clickCount: 2 });
  await tab.page.mouse.up({ clickCount: 2 });
  await tab.page.waitForResponse("**/v1/figures");
}

describe.skipIf(chromiumPath === null)("gestures in the console", () => {
  const site = new OpenConsole();
  const putMany = (prefix: string, length: number) =>
    site.client.batch(
      Array.from({ length }, (_, at) => ({ type: "put", key: `${prefix}${at}`, value: "1" })),
    );

  test("a double click on Delete or on Undo is one action", async () => {
    await site.client.put("twice", "1");
    await using tab = await site.open("#keys?key=twice");
    const writes = writesOf(tab);
    await doubleClick(tab, "Delete", "Undo");
    expect(writes).toEqual(["DELETE"]);
    await doubleClick(tab, "Undo", "Delete");
    await tab.button("Delete").hover();
    await tab.page.mouse.down({ clickCount: 2 });
    await tab.page.mouse.up({ clickCount: 2 });
    await tab.page.keyboard.press("Space");
    await tab.page.waitForResponse("**/v1/figures");
    expect([writes, await site.client.get("twice")]).toEqual([["DELETE", "PUT"], "1"]);
  });

  test("each of several quick clicks on Next turns a page", async () => {
    await putMany("pages/", 101);
    await using tab = await site.open("#keys?folder=pages/");
    await tab.click("Next");
    await tab.see(/^53/, ".folder tbody");
    await tab.button("Next").hover();
    await tab.page.mouse.down({ clickCount: 2 });
    await tab.page.mouse.up({ clickCount: 2 });
    await tab.see(/^991$/, ".folder tbody");
  });

  test("Space scrolls the preview of an undo and of a rollback, and Enter confirms neither", async () => {
    const revision = await putMany("space/", 300);
    await using tab = await site.open("#keys?folder=space/");
    const writes = writesOf(tab);
    const expectScrolling = async (verb: string) => {
      await tab.button(verb).waitFor();
      for (const key of ["Enter", "Space"]) await tab.page.keyboard.press(key);
      await until("the scrolling", async () => {
        expect(writes).toEqual([]);
        return (
          (await tab.page
            .locator("dialog")
            .last()
            .evaluate(({ scrollTop }) => scrollTop)) > 0
        );
      });
      await tab.click("Cancel");
    };
    await tab.click("Changes of the keys that start with space/");
    await tab.click(`Undo revision ${revision}`);
    await expectScrolling("Undo 300 keys");
    await tab.click("Close");
    await tab.click("Roll back the keys that start with space/");
    await tab.page.keyboard.type(`${revision - 1}\n`);
    await expectScrolling("Roll back 300 keys");
    expect(await site.client.count({ prefix: "space/" })).toBe(300);
  });

  test("a preview that is still loading has no button that becomes its confirmation", async () => {
    const revision = await site.client.put("loading/a", "1");
    await using tab = await site.open("#keys?folder=loading/");
    await tab.route("**/v1/undo*", () => {});
    await tab.click("Changes of the keys that start with loading/");
    await tab.click(`Undo revision ${revision}`);
    await tab.see("Undo revision", "dialog h2");
    expect(await tab.textsOf("dialog form button")).toEqual(["Cancel"]);
  });

  test("the chosen role is granted, although another differs only in its spaces", async () => {
    for (const role of ["a  b", "a b"]) await site.client.roles.add(role);
    await site.client.users.add("spaced", "a long password");
    await using tab = await site.open("#users");
    await tab.click("Grant a role to spaced");
    await tab.page.selectOption("[name=role]", { index: 1 });
    await tab.click("Grant");
    await tab.page.waitForSelector("dialog", { state: "detached" });
    const { users } = await (await fetch(`${site.url}/v1/users`, { headers: headersFor(site.url) })).json();
    expect(users.find(({ name }) => name === "spaced").roles).toEqual(["a  b"]);
  });

  describe("a grant", () => {
    async function beginGrant(role: string): Promise<TeamTab> {
      await site.client.roles.add(role);
      const tab = await site.open("#users");
      await tab.click(`Grant a permission to ${role}`);
      return tab;
    }
    const grantsOf = async (tab: TeamTab, role: string) => {
      await tab.page.waitForSelector("dialog", { state: "detached" });
      const { roles } = await (await fetch(`${site.url}/v1/roles`, { headers: headersFor(site.url) })).json();
      return roles.find(({ name }) => name === role).permissions;
    };

    test("keeps the typed prefix when the scope changes", async () => {
      await using tab = await beginGrant("keeper");
      await tab.page.fill("[name=Prefix]", "shop/");
      for (const name of ["Key", "Prefix", "Grant"]) await tab.click(name);
      expect(await grantsOf(tab, "keeper")).toEqual([{ access: "read", prefix: "shop/" }]);
    });

    test.each(["Prefix", "Range"])("of all keys as a %s needs a confirmation", async (kind) => {
      await using tab = await beginGrant(kind);
      const writes = writesOf(tab);
      await tab.click(kind);
      await doubleClick(tab, "Grant", "Grant all keys");
      await tab.page.keyboard.press("Space");
      expect([writes, await flawsOf(tab.page)]).toEqual([[], []]);
      await tab.click("Grant all keys");
      await tab.see("read all keys", ".grant");
    });

    test.each([
      ["end", "Start", { start: "m" }],
      ["start", "End", { end: "m" }],
    ])("of a range with no %s needs a confirmation", async (open, field, bounds) => {
      await using tab = await beginGrant(open);
      await tab.click("Range");
      await tab.page.fill(`[name=${field}]`, "m");
      await tab.click("Grant");
      await tab.see(`This range has no ${open}`, "dialog [role=alert]");
      await tab.click("Grant anyway");
      expect(await grantsOf(tab, open)).toEqual([{ access: "read", start: "", ...bounds }]);
    });

    test("gets the advice of the command line", async () => {
      await site.client.roles.add("writer");
      await site.client.roles.grant("writer", "readwrite", { prefix: "shop/" });
      await using tab = await site.open("#users");
      await tab.click("Grant a permission to writer");
      for (const [kind, text, advice] of [
        ["Prefix", "app/*", /\* is no wildcard.*grant the prefix "app\/"/],
        ["Prefix", "app/*/a", "Grant each prefix by itself"],
        ["Key", "app/", "grant it as a prefix"],
        ["Prefix", "shop/a/", /may still write.*revoke readwrite prefix "shop\/"\. Then grant write again/],
      ] as const) {
        await tab.click(kind);
        await tab.page.fill(`[name=${kind}]`, text);
        await tab.click("Grant");
        await tab.see(advice, "dialog [role=alert]");
      }
      await tab.click("Grant anyway");
      expect(await grantsOf(tab, "writer")).toHaveLength(2);
    });

    test("of a role preselects none", async () => {
      await site.client.users.add("nobody", "a long password");
      for (const { name } of await site.client.roles.list())
        if (name !== "admin") await site.client.roles.delete(name);
      await using tab = await site.open("#users");
      await tab.click("Grant a role to nobody");
      expect(await tab.page.inputValue("[name=role]")).toBe("");
      expect(await tab.page.locator("dialog form:invalid").count()).toBe(1);
    });
  });

  test.each([".", ".."])("a user or a role named %s causes no request for another path", async (dots) => {
    const { users, roles } = site.client;
    const other = `other${dots.length}`;
    for (const name of [dots, other])
      await Promise.all([users.add(name, "a long password"), roles.add(name)]);
    await Promise.all([users.grant(dots, other), users.grant(other, dots)]);
    await using tab = await site.open("#users");
    const writes = writesOf(tab);
    for (const name of [
      `Revoke ${other} from ${dots}`,
      `Revoke ${dots} from ${other}`,
      `Delete user ${dots}`,
      `Delete role ${dots}`,
    ]) {
      await tab.click(name);
      await tab.page.keyboard.press("Control+Enter");
      await tab.see("A browser cannot send the name", "dialog [role=alert]");
      await tab.click("Cancel");
    }
    expect(writes).toEqual([]);
  });

  test("the deletion of a prefix names what cannot come back, and offers to undo exactly itself", async () => {
    const { client } = site;
    const lease = await client.leases.grant({ ttlMs: 600_000 });
    for (const key of ["job-a", "job-b", "job-earlier"]) await client.put(key, "1");
    await client.delete("job-earlier");
    await client.put("job-leased", "1", { lease });
    await using tab = await site.open("#keys?prefix=job-");
    await tab.click("Delete all keys that start with job-");
    await tab.see("1 key with a lease cannot come back, such as job-leased", "dialog");
    expect(await flawsOf(tab.page)).toEqual([]);
    await doubleClick(tab, "Delete", "Undo this deletion");
    await tab.see("Deleted 3 keys", "dialog");
    await client.put("job-b", "later");
    await client.put("job-new", "later");
    await tab.click("Undo this deletion");
    await tab.see(/Brought back 1 of 3 keys.*job-leasedis left alone: it has or had a lease/, "dialog");
    const records = await Array.fromAsync(client.scan({ prefix: "job-" }));
    expect(records.map(({ keyText, valueText }) => `${keyText}=${valueText}`).join()).toBe(
      "job-a=1,job-b=later,job-new=later",
    );
    await tab.click("Close");
    await tab.click("Roll back the keys that start with job-");
    expect(await tab.page.inputValue("[name=to]")).toBe("");
  });

  test("a deletion that takes several transactions is undone as a whole", async () => {
    for (const part of ["a", "b", "c"]) await putMany(`large/${part}`, 4_000);
    await using tab = await site.open("#keys?folder=large/");
    await tab.click("Delete all keys that start with large/");
    await tab.click("Delete");
    await tab.click("Undo this deletion");
    await tab.see("Brought back 12,000 of 12,000 keys", "dialog");
    expect(await site.client.count({ prefix: "large/" })).toBe(12_000);
  });

  test("a lock is revoked on its row, also beyond the first 100 leases, and never a later holder", async () => {
    const { client } = site;
    const ids = Array.from({ length: 100 }, (_, at) => `${at + 1}`.padStart(16, "0"));
    await Promise.all(ids.map((id) => client.leases.grant({ id, ttlMs: 600_000 })));
    const first = await client.elect("report", "worker-1", { ttlMs: 600_000 });
    const second = client.lock("report", { ttlMs: 600_000 });
    await using tab = await site.open("#locks");
    await tab.click("Revoke the lock report");
    await tab.see("The lock report is held by worker-1", "dialog");
    await first.release();
    await second;
    await tab.page.waitForSelector("dialog", { state: "detached" });
    await tab.click("Revoke the lock report");
    await tab.see(`held by ${hostname()}, process ${process.pid}`, "dialog");
    await tab.save();
    expect(await client.count({ prefix: "report/" })).toBe(0);
  });
});
