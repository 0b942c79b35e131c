import { describe, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { chromiumPath } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";
import type { TeamTab } from "./team-tab.ts";

// Goal: if the answer to a write is lost, the console finds out the outcome, or says that it does not know.

type Fault = "502" | "lost connection" | "429" | "503" | "resent";

/**
 * Lets a proxy answer the next writes with `faults`. It passes on all but those that get 429 or 503. Returns a list that gets the
 * idempotency key of each write.
 */
async function spoil(tab: TeamTab, ...faults: Fault[]): Promise<(string | undefined)[]> {
  await tab.see("healthy", "header");
  const keys: (string | undefined)[] = [];
  await tab.page.unrouteAll();
  await tab.route("**/v1/**", async (route) => {
    const sent = route.request();
    if (sent.method() === "GET") return route.continue();
    const fault = faults[keys.push(sent.headers()["idempotency-key"]) - 1];
    if (fault === undefined) return route.continue();
    if (fault !== "429" && fault !== "503")
      await fetch(sent.url(), { method: sent.method(), headers: sent.headers(), body: sent.postData() });
    // As a browser does when the connection closes before the answer.
    if (fault === "resent") return route.continue();
    return fault === "lost connection" ? route.abort() : route.fulfill({ status: Number(fault) });
  });
  return keys;
}

const oneKey = (keys: unknown[], attempts: number) =>
  expect(keys).toEqual(
    Array(attempts).fill(expect.stringMatching(new RegExp(`^(?=[0-9a-f]{32}$)${keys[0]}`))),
  );

describe.skipIf(chromiumPath === null)("a write of the console whose answer is lost", () => {
  const site = new OpenConsole();

  test("is repeated with its key until kvraft says that it was saved", async () => {
    await using tab = await site.edit("saved", "");
    await tab.page.keyboard.type("new");
    const keys = await spoil(tab, "502", "429", "lost connection");
    await tab.save();
    oneKey(keys, 4);
    expect(await site.client.getRecord("saved")).toMatchObject({ valueText: "new", count: 2 });
    await tab.see("new", "[aria-label=Key] pre");
    await tab.click("Delete");
    await tab.see("was deleted");
    expect(keys[4]).not.toBeOneOf([keys[0], undefined]);
  });

  test("shows the conflict that the first attempt has met", async () => {
    await using tab = await site.edit("conflict", "");
    await site.client.put("conflict", "theirs");
    const keys = await spoil(tab, "502");
    await tab.click("Save");
    await tab.see(/Nothing was written.*theirs/, "dialog");
    oneKey(keys, 2);
  });

  test("gets its outcome also for a prefix, a lease and a role", async () => {
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    await site.client.put("gone/a", "1");
    await using tab = await site.open("#keys?folder=gone/");
    let keys = await spoil(tab, "502");
    for (const name of ["Delete all keys that start with gone/", "Delete", "Undo this deletion"])
      await tab.click(name);
    await tab.see("Brought back 1 of 1 key", "dialog");
    expect(keys.pop()).toBeUndefined();
    oneKey(keys, 2);
    await tab.click("Close");
    await site.client.roles.add("old");
    for (const [hash, name] of [
      ["#locks", `Revoke lease ${lease}`],
      ["#users", "Delete role old"],
    ]) {
      await tab.go(hash);
      keys = await spoil(tab, "lost connection");
      await tab.click(name);
      await tab.save();
      oneKey(keys, 2);
    }
  });

  test("may have been saved, if no repeat gets through", async () => {
    await using tab = await site.edit("unknown", "");
    await tab.page.clock.install();
    const keys = await spoil(tab, "502", ...Array(100).fill("429"));
    await tab.click("Save");
    await until("a repeat", () => keys.length > 1);
    await tab.page.clock.fastForward(30_000);
    await tab.see(/may have been saved.*status 429/, "dialog [role=alert]");
  });

  test.each([
    [503, "not-done"],
    [409, "refused"],
    [413, "refused"],
  ])("may still have been saved, if kvraft answers a repeat with %d", async (status, outcome) => {
    await using tab = await site.edit("refused", "");
    await tab.page.clock.install();
    let attempts = 0;
    await tab.route("**/v1/**", (route) => {
      if (route.request().method() === "GET") return route.continue();
      const error = { code: "ErrBusy", message: "Cannot put, and nothing was changed", outcome };
      return route.fulfill(++attempts === 1 ? { status: 502 } : { status, json: { error } });
    });
    await tab.see("healthy", "header");
    await tab.click("Save");
    await until("the repeats", () => attempts > (status === 503 ? 2 : 1));
    expect(await tab.page.textContent("dialog")).not.toMatch(/nothing was/i);
    await tab.page.clock.fastForward(60_000);
    await tab.see("may have been saved", "dialog [role=alert]");
    expect(await tab.page.textContent("dialog")).not.toMatch(/nothing was/i);
  });

  test.each([
    ["Cancel", "#keys?folder=left/", ["Delete all keys that start with left/", "Delete"], "Cancel"],
    ["Cancel in the editor", "#keys?key=left/a", ["Edit", "Save"], "Cancel"],
    ["Stop trying", "#keys?key=left/a", ["Delete"], "Stop trying"],
    ["a change of the page", "#keys?key=left/a", ["Delete"], undefined],
  ])("is shown while it is repeated, and is not repeated after %s", async (_, hash, buttons, end) => {
    const revision = await site.client.put("left/a", "1");
    await using tab = await site.open(hash);
    const keys = await spoil(tab, ...Array(100).fill("503"));
    for (const name of buttons) await tab.click(name);
    await tab.see(/keeps trying.*status 503/, "[role=alert]");
    await (end ? tab.click(end) : tab.go("#locks"));
    await tab.see("may have been saved", "[role=alert]");
    const attempts = keys.length;
    // These come as often as the repeats did.
    for (let count = 0; count < 3; count++) await tab.page.waitForResponse("**/v1/figures");
    expect([keys.length, (await site.client.getRecord("left/a"))?.modified]).toEqual([attempts, revision]);
  });

  test("is not repeated after a sleep during which the monotonic clock has stood still", async () => {
    await using tab = await site.edit("slept", "");
    await spoil(tab, ...Array(100).fill("503"));
    await tab.click("Save");
    await tab.see("keeps trying", "[role=alert]");
    await tab.page.evaluate(
      "{ const { now } = Date; Date.now = () => now() + 3_600_000; performance.now = () => 0; }",
    );
    await tab.see("may have been saved", "[role=alert]");
  });

  test("may have been saved, if it has a password, and is sent once", async () => {
    await using tab = await site.open("#users");
    const keys = await spoil(tab, "502");
    await tab.click("New user");
    for (const name of ["name", "password", "again"]) await tab.page.fill(`[name=${name}]`, "long-enough");
    await tab.click("Add");
    await tab.see("may have been saved", "dialog [role=alert]");
    expect(keys).toEqual([undefined]);
  });

  test.each([
    ["an undo of a deletion", ["Delete all keys that start with twice/", "Delete"], "Undo this deletion"],
    [
      "an undo in Changes",
      ["Changes of the keys that start with twice/", "Undo revision NEWEST"],
      "Undo 1 key",
    ],
    ["a rollback", ["Roll back the keys that start with twice/"], "Roll back 1 key"],
  ])("may have been saved, if the browser has sent %s twice", async (kind, buttons, last) => {
    await site.client.put("twice/a", "old");
    const revision = await site.client.put("twice/a", "new");
    await using tab = await site.open("#keys?folder=twice/");
    for (const name of buttons) await tab.click(name.replace("NEWEST", `${revision}`));
    if (kind === "a rollback") await tab.page.keyboard.type(`${revision - 1}\n`);
    await tab.button(last).waitFor();
    await spoil(tab, "resent");
    await tab.click(last);
    await tab.see("may have been saved", "dialog [role=alert]");
    expect(await tab.page.textContent("dialog form")).not.toMatch(/Undid|Rolled back|Brought back/);
    expect(await site.client.get("twice/a")).toBe(last === "Undo this deletion" ? "new" : "old");
  });

  test("may have been saved below level 9, if the browser has sent it twice, and a conflict is still one", async () => {
    await using cluster = new Cluster({ nodes: 1, settings: { levelMax: 8 } });
    const [url] = await startWithHttp(cluster);
    const client = cluster.client({ timeoutMs: 30_000 });
    await client.roles.add("old");
    for (const [hash, ...buttons] of [
      ["#keys?key=a/key", "Edit", "Save"],
      ["#keys?key=a/key", "Delete"],
      ["#keys?folder=a/", "Delete all keys that start with a/", "Delete"],
      ["#users", "Delete role old", "Delete"],
    ]) {
      await client.put("a/key", "1");
      await using tab = await site.open(hash, url);
      await spoil(tab, "resent");
      for (const name of buttons) await tab.click(name);
      await tab.see("may have been saved", "[role=alert]");
      expect(await tab.page.textContent("main")).not.toMatch(/Nothing was written|Deleted 0/);
    }
    await client.put("a/key", "1");
    await using tab = await site.open("#keys?key=a/key", url);
    await tab.edit();
    await client.put("a/key", "theirs");
    await tab.click("Save");
    await tab.see(/Nothing was written.*theirs/, "dialog");
  });

  test.each(["502", "lost connection"] as const)(
    "may have been saved after a %s below level 9",
    async (fault) => {
      await using cluster = new Cluster({ nodes: 1, settings: { levelMax: 8 } });
      const [url] = await startWithHttp(cluster);
      const client = cluster.client({ timeoutMs: 30_000 });
      await client.put("key", "");
      await using tab = await site.open("#keys?key=key", url);
      await tab.edit();
      await tab.page.keyboard.type("new");
      const keys = await spoil(tab, fault);
      await tab.click("Save");
      await tab.see("may have been saved", "dialog [role=alert]");
      expect([keys, await client.get("key")]).toEqual([[undefined], "new"]);
    },
  );
});
