import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { hostname } from "node:os";
import type { Browser, Download, Page } from "playwright-core";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { chromiumPath, flawsOf, followedLinks, launchBrowser } from "./browser.ts";
import { consoleUrlOf, headersFor, isViaCommand } from "./console-command.ts";
import { consolePages, startExampleCluster } from "./example-cluster.ts";

// Goal: a person can do in a real browser what the manual says, against three servers of the binary. The tests share
// one cluster and one tab. The last two turn users on and kill servers.

if (chromiumPath === null)
  console.warn("The tests of the web console are skipped: chromium is not in the PATH");

let browser: Browser;
let page: Page;
let cluster: Cluster;
let client: KVClient;
let url: string;
/** Uncaught errors, and requests to other hosts. */
const surprises: string[] = [];

const startedMs = Date.now();
/** The page of `kvraft console` must first ask who the user is, as that of a server with authentication must. */
const dataRequests = isViaCommand ? /\/v1\/(?!auth)/ : "**/v1/**";

const press = (key: string) => page.keyboard.press(key);
const click = (name: string) => page.getByRole("button", { name, exact: true }).last().click();
const see = (text: string | RegExp, within = "body") =>
  page.locator(within).filter({ hasText: text }).first().waitFor();

async function tabWithStoppedClock(): Promise<Page> {
  const tab = await browser.newPage();
  await tab.clock.pauseAt(Date.now() + 60_000);
  return tab;
}

async function openKey(key: string): Promise<void> {
  await page.goto(`${url}#keys?key=${encodeURIComponent(key)}`);
  await see(key, "section:has(pre) h2");
}

/** Fills the fields of the form, by their names, and sends it. */
async function send(fields: Record<string, string> = {}): Promise<void> {
  await page.waitForSelector("form");
  for (const [name, text] of Object.entries(fields))
    await page.fill(name === "value" ? "[aria-label=Value]" : `[name=${name}]`, text);
  await press("Control+Enter");
}

async function save(fields?: Record<string, string>): Promise<void> {
  await send(fields);
  await page.waitForSelector("form", { state: "detached" });
}

/** Checks the page in light colours on a wide screen, and in dark colours on a screen of 360 pixels. */
async function expectAccessible(): Promise<void> {
  for (const [colorScheme, width] of [
    ["dark", 360],
    ["light", 1000],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 700 });
    expect(await flawsOf(page)).toEqual([]);
  }
}

describe.skipIf(chromiumPath === null)("the web console", () => {
  beforeAll(async () => {
    const example = await startExampleCluster();
    [cluster, client, url] = [
      example.cluster,
      example.client,
      await consoleUrlOf(example.cluster, example.urls),
    ];
    // The start of the browser takes all processors, which would delay the first election.
    browser = await launchBrowser();
    page = await browser.newPage();
    page.on("pageerror", (error) => surprises.push(`${error.stack}`));
    page.on("request", (request) => request.url().includes(url) || surprises.push(request.url()));
  });
  afterEach(() => expect(surprises.splice(0)).toEqual([]));
  afterAll(async () => {
    await browser?.close();
    await cluster?.[Symbol.asyncDispose]();
    await cleanUp();
  });

  test("shows members with role, lag and health, and charts of the requests", async () => {
    await page.goto(url + consolePages.cluster[0]);
    await see("3 of 3 healthy", "header");
    await see(/Keys\d/, ".summary");
    await see(/Size on disk[1-9][\d.,]* (B|KiB|MiB)/, ".summary");
    await see(/leaderHealthy( Slow.* ms)?0/, "tr");
    await see(/followerHealthy( Slow.* ms)?0/, "tr");
    await until("the charts show reads, writes and their latency", async () => {
      await Promise.all([client.put("load", "1"), client.get("load")]);
      return (
        (await page.locator(".figures dd").allTextContents()).filter((text) => /[1-9]/.test(text)).length ===
        4
      );
    });
    expect(await page.locator(".chart .line").last().getAttribute("d")).toMatch(/^M[\d.]+,[\d.]+/);
    await expectAccessible();
  });

  test("shows the lag of a follower that has stopped", async () => {
    const follower = (await cluster.awaitLeader()) === 1 ? 2 : 1;
    cluster.pause(follower);
    await client.put("load", "2");
    await see(/Unreachable[1-9]/, "tr").finally(() => cluster.resume(follower));
    await see("3 of 3 healthy", "header");
  });

  test("downloads a backup that kvraft accepts", async () => {
    const downloads: Download[] = [];
    page.on("download", (download) => downloads.push(download));
    await click("Download backup");
    let problem = "";
    // On a slow machine the request can time out. The page then says so, and the user tries again.
    const arrived = async () => {
      const [alert] = await page.getByRole("alert").allTextContents();
      problem = alert ?? problem;
      if (alert !== undefined) await click("Download backup");
      return downloads[0];
    };
    const download = await until("the download", arrived, 60_000, () => problem);
    expect(await kvraft(["snapshot", "inspect", await download.path()])).toMatchObject({ code: 0 });
  });

  test("the keyboard searches and walks the tree, and a value has three views", async () => {
    await press("2");
    await see("orders/", ".tree");
    await press("/");
    await page.keyboard.insertText("con");
    await see(/^config\/$/, ".tree");
    for (const key of ["ArrowDown", "ArrowRight"]) await press(key);
    await see("flags/checkoutsearch", ".tree");
    for (const key of ["ArrowDown", "ArrowDown", "Enter"]) await press(key);
    await see('"retries": 5', "pre");
    // The focus is now on another key than the shown one, so Delete must do nothing.
    for (const key of ["ArrowDown", "Delete"]) await press(key);
    await click("Text");
    await see('"retries":5', "pre");
    await click("Hex");
    await see("7b 22 72", "pre");
    await see('"retries":1', "td");
    await expectAccessible();
    await press("t");
    expect(await page.evaluate<string>("getComputedStyle(document.body).backgroundColor")).toBe(
      "rgb(14, 19, 22)",
    );
    await press("t");
    expect(await client.count({ prefix: "config/" })).toBe(3);
  });

  test("a large directory comes in pages", async () => {
    await Promise.all(Array.from({ length: 130 }, (_, at) => client.put(`many/${100 + at}`, "")));
    await page.goto(`${url}#keys?prefix=many/`);
    await click("Show more");
    await see("229", ".tree");
    expect(await page.locator(".tree a").count()).toBe(130);
  });

  test("a directory shows its keys with values and their number, and is exported and deleted", async () => {
    const binary = Uint8Array.of(...Buffer.from("many/deep/"), 255);
    await client.put(binary, Uint8Array.of(0, 255));
    await client.put("many/100", "Müller");
    await client.put("many0", "stays");
    await page.goto(`${url}#keys`);
    await see(/All keys.*greetingon/, "[aria-label='Selected prefix']");
    expect(await page.getByRole("button", { name: "Delete" }).count()).toBe(0);
    await click("many/");
    await see(/many\/131 keys.*100Müller/, "[aria-label='Selected prefix']");
    await expectAccessible();
    await click("Next");
    await see(/^150/, ".folder tbody");
    await click("Previous");
    await see(/^100/, ".folder tbody");
    const [download] = await Promise.all([page.waitForEvent("download"), click("Export")]);
    const exported = await kvraft(["-e", cluster.endpoints, "export", "--prefix", "many/"]);
    expect(download.suggestedFilename()).toBe("many.jsonl");
    expect(await Bun.file(await download.path()).text()).toBe(exported.stdout);
    await client.put("many/late", "");
    await click("Delete all keys that start with many/");
    await see("132 keys", "dialog");
    await send();
    await see("Deleted 132 keys", "dialog");
    await click("Close");
    await see("0 keys", "[aria-label='Selected prefix']");
    expect(await client.count({ prefix: "many" })).toBe(1);
  });

  test("the cluster page tells the age of the last automatic backup, the lag, and the restore test", async () => {
    await using tab = await browser.newPage();
    await tab.goto(url);
    await tab
      .locator(".summary")
      .filter({ hasText: /Last backup\d+ (s|min) agoBackup lag[\d.]+ m?sRestore testPassed .* ago in / })
      .waitFor();
  });

  test("an emptied directory is rolled back, except for a key that changes after the preview", async () => {
    await client.put("undo/a", "1");
    const good = await client.put("undo/b", "2");
    await client.deleteRange({ prefix: "undo/" });
    await page.getByRole("searchbox").fill("undo/");
    await click("Roll back the keys that start with undo/");
    await page.getByLabel("How long ago").fill("soon");
    await click("Preview");
    await see("must be a revision from 1, a duration", "dialog");
    await page.getByLabel("How long ago").fill(`${good}`);
    await click("Preview");
    await see("2 to bring back", "dialog");
    await expectAccessible();
    await client.put("undo/b", "late");
    await click("Roll back 2 keys");
    await see("Left 1 key that changed after the preview", "dialog");
    await click("Close");
    expect([await client.get("undo/a"), await client.get("undo/b")]).toEqual(["1", "late"]);
    await client.deleteRange({ prefix: "undo/" });
  });

  test("the changes of a directory are listed, and one of them is undone", async () => {
    await client.batch(["a", "<b>"].map((name) => ({ type: "put", key: `slip/${name}`, value: "old" })));
    let slip = 0;
    await client.deleteRange({ prefix: "slip/" }, { onRevision: (revision) => (slip = revision) });
    await client.put("slip/<b>", "late");
    await page.getByRole("searchbox").fill("slip/");
    await click("Changes of the keys that start with slip/");
    await see("2 deleted, such as slip/<b>", "dialog");
    await expectAccessible();
    await click(`Undo revision ${slip}`);
    await see("cannot be undone, because 1 key changed since", "dialog");
    await expectAccessible();
    expect(await page.getByRole("button", { name: "Undo 1 key" }).count()).toBe(0);
    await click("Preview a partial undo");
    await see("Left alone: 1 key", "dialog");
    await expectAccessible();
    await click("Undo 1 key");
    await see("Undid 1 key", "dialog");
    await click("Close");
    await see("put slip/a", "dialog");
    await click("Close");
    expect([await client.get("slip/a"), await client.get("slip/<b>")]).toEqual(["old", "late"]);
    await client.deleteRange({ prefix: "slip/" });
  });

  test("an undo takes back a whole transaction, also outside of the listed prefix, or nothing of it", async () => {
    const keys = ["accounts/1", "emails/a"];
    const values = () => Promise.all(keys.map((key) => client.get(key)));
    const write = (value) => client.batch(keys.map((key) => ({ type: "put", key, value })));
    const preview = async (revision) => {
      await click("Changes of the keys that start with accounts/");
      await click(`Undo revision ${revision}`);
      await see("emails/a", "dialog");
    };
    await write("old");
    const slip = await write("wrong");
    await page.getByRole("searchbox").fill("accounts/");
    await preview(slip);
    await click("Undo 2 keys");
    await see("Undid 2 keys", "dialog");
    await click("Close");
    await click("Close");
    expect(await values()).toEqual(["old", "old"]);

    await preview(await write("wrong"));
    await client.put("emails/a", "late");
    await click("Undo 2 keys");
    await see("Nothing was undone", "dialog");
    await see("cannot be undone", "dialog");
    await click("Close");
    await click("Close");
    expect(await values()).toEqual(["wrong", "late"]);
    for (const key of keys) await client.delete(key);
  });

  test("the search finds a part of a key in any letter case, and goes on when asked", async () => {
    await page.getByRole("searchbox").fill("DARK");
    await page.locator(".matches").getByRole("link", { name: "config/flags/dark-mode" }).click();
    await see("on", "[aria-label=Key] pre");
    await expectAccessible();
    await client.batch(
      Array.from({ length: 101 }, (_, at) => ({ type: "put", key: `z/${at}/part`, value: "" })),
    );
    await page.getByRole("searchbox").fill("/part");
    await see("among the first", ".matches");
    expect(await page.locator(".matches a").count()).toBe(100);
    await click("Search on");
    await see("z/99/part", ".matches");
    await client.deleteRange({ prefix: "z/" });
  });

  test("the editor is loaded when it opens, formats JSON, and warns before a broken value replaces a valid one", async () => {
    await using tab = await browser.newPage();
    const seen: string[] = [];
    tab.on("request", (request) => request.url().includes("editor.js") && seen.push("editor"));
    tab.on("console", (message) => message.type() === "error" && seen.push(message.text()));
    await client.put("typed", "");
    await tab.goto(`${url}#keys?key=typed`);
    await tab.waitForSelector("[aria-label=Key] pre");
    expect(seen).toEqual([]);
    await tab.keyboard.press("e");
    await tab.waitForSelector(".cm-focused");
    await tab.keyboard.type('{"id":12345678901234567890,"to":[ ]}');
    await tab.getByRole("button", { name: "Format JSON" }).click();
    await tab.keyboard.press("Control+Enter");
    await tab.waitForSelector("form", { state: "detached" });
    const formatted = '{\n  "id": 12345678901234567890,\n  "to": []\n}';
    expect([await client.get("typed"), seen]).toEqual([formatted, ["editor"]]);
    await client.put("typed.yml", "a: 1\nb: [2]\n");
    for (const [key, format, broken] of [
      ["typed", "JSON", '{"id":1,}'],
      ["typed.yml", "YAML", "a: 1\nb: [2\n"],
    ] as const) {
      const valid = await client.get(key);
      await openKey(key);
      await press("e");
      // Each new text gets its own warning.
      for (const value of [`${broken} `, broken]) {
        await send({ value });
        await see(`is valid ${format}, and yours is not`, "dialog [role=alert]");
        expect(await client.get(key)).toBe(valid!);
      }
      await expectAccessible();
      await click("Save anyway");
      await page.waitForSelector("form", { state: "detached" });
      expect(await client.get(key)).toBe(broken);
    }
  });

  test("the history has the time of each version, and what it has changed", async () => {
    const { modified } = (await client.getRecord("config/checkout"))!;
    await openKey("config/checkout");
    const time = await page.locator("td time").first().getAttribute("datetime");
    expect(Date.parse(time!)).toBeWithin(startedMs - 1_000, Date.now());
    await click(`Show revision ${modified}`);
    await see(`Changes since revision ${modified - 1}`, "dialog");
    expect(await page.locator(".diff :is(del, ins)").allTextContents()).toEqual([
      '-  "retries": 2,\n',
      '+  "retries": 5,\n',
    ]);
    await expectAccessible();
    await click("Close");
    await click(`Show revision ${modified - 2}`);
    await see("has created the key", "dialog");
    await click("Close");
  });

  test("an edit does not overwrite an unseen change, and keeps the time to live", async () => {
    await page.goto(`${url}#keys`);
    await press("n");
    await send({ key: "greeting", value: "first", ttl: "1h" });
    await see("exists already", "dialog");
    await save({ key: "edited" });
    await see(/in \d\d min/, "time");
    const { expires } = (await client.getRecord("edited"))!;
    await press("e");
    await client.put("edited", "theirs", { ttlMs: "keep" });
    await send({ value: "mine" });
    await see(/Nothing was written.*theirs/, "dialog");
    expect(await client.get("edited")).toBe("theirs");
    await expectAccessible();
    await click("Overwrite");
    await see("mine", "[aria-label=Key] pre");
    expect((await client.getRecord("edited"))!.expires).toBe(expires!);
  });

  test("an edit of a key that was deleted meanwhile asks for a new time to live", async () => {
    await press("e");
    await client.delete("edited");
    await send();
    await see("has been deleted", "dialog");
    await click("Overwrite");
    await see("no TTL to keep", "dialog");
    await page.fill("[name=ttl]", "1h");
    await click("Overwrite");
    await page.waitForSelector("form", { state: "detached" });
    expect((await client.getRecord("edited"))!.expires).toBeDefined();
  });

  test("a deletion spares an unseen change, and the history undoes it and restores older values", async () => {
    const lease = await client.leases.grant({ ttlMs: 600_000 });
    const first = await client.put("deleted", "first");
    await openKey("deleted");
    await client.put("deleted", "second", { lease });
    await press("Delete");
    await see(/Nothing was written.*second/, "[aria-label=Key]");
    await press("Delete");
    await see("was deleted at revision");
    expect(await client.get("deleted")).toBeUndefined();
    // Undo appears when the page has checked the lease.
    await page.getByRole("button", { name: "Undo", exact: true }).waitFor();
    await press("u");
    await see("second", "pre");
    await click(`Show revision ${first}`);
    await click("Restore this value");
    await see("first", "[aria-label=Key] pre");
    expect((await client.getRecord("deleted"))!.lease).toBe(lease);
  });

  test("any bytes survive an edit, a deletion and its undo, with their time to live", async () => {
    const [key, value] = [Uint8Array.of(46, 46, 47, 255, 92), Uint8Array.of(97, 13, 10)];
    await client.put(key, value);
    await openKey("../\\xff\\\\");
    await press("e");
    await save({ ttl: "10h" });
    await see("in 10 h");
    await press("Delete");
    await click("Undo");
    await see("in 10 h");
    expect(await client.getBytes(key)).toEqual(value);
  });

  test("markup in keys and values stays text, and the browser refuses injected code", async () => {
    const markup = `<img src=x onerror="window.hacked=1">${"w".repeat(80)}`;
    await client.put(markup, markup);
    await openKey(markup);
    expect(await page.textContent("pre")).toBe(markup);
    expect(await page.locator("main img").count()).toBe(0);
    const failureOf = (code: string) => page.evaluate(code).then(() => "", String);
    expect(await failureOf(`document.createElement("p").innerHTML = "<b>"`)).toContain("TrustedHTML");
    await expect(page.addStyleTag({ content: "p { color: red }" })).rejects.toThrow("style-src");
    expect((await fetch(url)).headers.get("Content-Security-Policy")).toMatch(
      /^default-src 'none'; script-src 'self';.*frame-ancestors 'none'/,
    );
  });

  test("a browser keeps the script only under the version that the page names, and never keeps the page", async () => {
    const script = /src="(console\/script\.js\?v=[0-9a-f]+)"/.exec(await (await fetch(url)).text())![1]!;
    const cachingOf = async (path: string) => (await fetch(url + path)).headers.get("Cache-Control");
    expect(await cachingOf(script)).toContain("immutable");
    for (const path of ["", script.slice(script.indexOf("?")), `${script}0`, "console/script.js"])
      expect(await cachingOf(path), path).toBe("no-store");
  });

  test("a link to a key asks for all its data at once, and a silent server does not leave the page empty", async () => {
    await using tab = await tabWithStoppedClock();
    const asked: string[] = [];
    await tab.route(dataRequests, (route) => void asked.push(new URL(route.request().url()).pathname));
    await tab.goto(`${url}#keys?key=config/flags/dark-mode`);
    await until("five requests", () => asked.length >= 5);
    const key = Buffer.from("config/flags/dark-mode").toString("hex");
    const lists = ["/v1/kv", "/v1/kv", "/v1/kv"];
    expect(asked.splice(0).sort()).toEqual([`/v1/history/${key}`, ...lists, `/v1/kv/${key}`]);
    expect(await tab.locator("header").count()).toBe(0);
    await tab.clock.runFor(300);
    expect(await tab.textContent("header")).toContain("Connecting");
    await tab.clock.runFor(100);
    await until("the request for the status", () => asked.includes("/v1/status"));
  });

  test("each page appears with its data, and does not wait for a timer", async () => {
    await using tab = await tabWithStoppedClock();
    await tab.addInitScript(`window.firstContent = new Promise((done) => new MutationObserver(() => {
      if (document.querySelector("main")) done(document.body.cloneNode(true));
    }).observe(document, { childList: true, subtree: true }))`);
    // The directories of a very deep key load one after the other.
    await client.put("a/b/c/d/e/f/g", "deep");
    const deepKey = ["#keys?key=a/b/c/d/e/f/g", consolePages.keys[1]];
    for (const [hash, selector] of [...Object.values(consolePages), deepKey]) {
      await tab.goto("about:blank");
      await tab.goto(url + hash);
      const hasData = `firstContent.then((body) => body.querySelector("${selector}") !== null)`;
      expect(await tab.evaluate<boolean>(hasData), hash).toBe(true);
    }
  });

  test("a shortcut works before the page has appeared", async () => {
    await using tab = await tabWithStoppedClock();
    await tab.route(dataRequests, () => {});
    await Promise.all([isViaCommand && tab.waitForRequest(dataRequests), tab.goto(`${url}#keys`)]);
    await tab.keyboard.type("/net");
    expect(await tab.evaluate<string>("document.activeElement.value")).toBe("net");
  });

  test("a wrong clock of the browser changes no time to live, also before the status has arrived", async () => {
    await client.put("expiring", "1", { ttlMs: 600_000 });
    const { expires } = (await client.getRecord("expiring"))!;
    await using tab = await browser.newPage();
    await tab.clock.setSystemTime(Date.now() - 3_600_000);
    await tab.route("**/v1/status", () => {}, { times: 1 });
    await Promise.all([tab.waitForRequest("**/v1/status"), tab.goto(`${url}#keys?key=expiring`)]);
    expect(await tab.textContent("time")).toEndWith("UTC");
    await tab.getByRole("button", { name: "Delete" }).click();
    await tab.getByText("3 of 3 healthy").waitFor();
    // The next status of the header hangs, and the clock is set back once more.
    const hanging = Promise.withResolvers<void>();
    await tab.route("**/v1/status", () => hanging.resolve(), { times: 1 });
    await hanging.promise;
    await tab.clock.setSystemTime(Date.now() - 7_200_000);
    await tab.getByRole("button", { name: "Undo" }).click();
    await tab.getByText("in 10 min").waitFor();
    expect(Math.abs((await client.getRecord("expiring"))!.expires! - expires!)).toBeLessThan(30_000);
  });

  test("works in a browser that blocks the data of sites", async () => {
    await using tab = await browser.newPage();
    await tab.addInitScript(`for (const name of ["localStorage", "sessionStorage"])
      Object.defineProperty(window, name, { get() { throw new DOMException("denied", "SecurityError"); } })`);
    await tab.goto(isViaCommand ? `${url}#token=${followedLinks[new URL(url).origin]}` : url);
    await tab.waitForSelector(consolePages.cluster[1]);
    await tab.keyboard.press("t");
    expect(await tab.evaluate<string>("document.documentElement.style.colorScheme")).toBe("dark");
  });

  test("explains the page of a proxy in place of an answer, and a script that does not arrive", async () => {
    await using tab = await browser.newPage();
    await tab.goto(`${url}#keys?key=greeting`);
    await tab.getByRole("button", { name: "Edit" }).click();
    await tab.route(dataRequests, (route) =>
      route.fulfill({ contentType: "text/html", body: "<h1>Sign in</h1>" }),
    );
    await tab.getByRole("button", { name: "Save" }).click();
    expect(await tab.textContent("dialog [role=alert]")).toContain("is not from kvraft");
    await tab.reload();
    expect(await tab.textContent("[aria-label=Key] [role=alert]")).toContain("is not from kvraft");
    expect(await tab.textContent("body")).not.toContain("has not started");
    await tab.route("**/script.js*", (route) => route.fulfill({ status: 503 }));
    await tab.reload();
    expect(await tab.innerText("body")).toContain("has not started");
  });

  test("a watch leaves a silent connection, and continues on a new one", async () => {
    await using tab = await tabWithStoppedClock();
    const lastIds: unknown[] = [];
    tab.on(
      "request",
      (sent) => sent.url().includes("/v1/watch") && lastIds.push(sent.headers()["last-event-id"]),
    );
    await tab.goto(`${url}#watch?prefix=silent/`);
    await tab.waitForSelector(consolePages.watch[1]);
    await tab.clock.fastForward(30_000);
    const revision = await client.put("silent/a", "1");
    await until("the change", () =>
      tab.clock
        .runFor(150)
        .then(() => tab.locator("td").count())
        .then(Boolean),
    );
    await tab.clock.fastForward(30_000);
    expect(await tab.textContent("[aria-label=Changes] .badge")).toBe("Live");
    await tab.clock.fastForward(6_000);
    await tab.waitForSelector("[aria-label=Changes] .head .badge.warn");
    await tab.clock.runFor(1_000);
    await tab.waitForSelector("[aria-label=Changes] .head .badge.good");
    expect(lastIds).toEqual([undefined, `${revision}`]);
  });

  test("a hidden watch keeps running alone, frees its connection for other tabs, and misses nothing", async () => {
    await using context = await browser.newContext();
    // Tabs of the test's browser are never hidden.
    await context.addInitScript(
      `window.isHidden = true; Object.defineProperty(document, "hidden", { get: () => isHidden })`,
    );
    const openWatch = async () => {
      const tab = await context.newPage();
      await tab.goto(`${url}#watch?prefix=hidden/`);
      await tab.getByText("Live").waitFor();
      return tab;
    };
    const first = await openWatch();
    await client.put("hidden/a", "1");
    await first.getByRole("link", { name: "hidden/a" }).waitFor();
    // The seventh watch needs one of the browser's six connections.
    for (let count = 0; count < 6; count++) await openWatch();
    await client.put("hidden/b", "2");
    await first.evaluate(
      `isHidden = false; document.dispatchEvent(new Event("visibilitychange", { bubbles: true }))`,
    );
    await first.getByRole("link", { name: "hidden/b" }).waitFor();
  });

  test("a page of another origin cannot write", async () => {
    using site = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("another site") });
    const other = await browser.newPage();
    await other.goto(site.url.href);
    const request = {
      method: "POST",
      mode: "no-cors",
      body: '{"then":[{"type":"put","key":"forged","value":"1"}]}',
    } as const;
    await other.evaluate(`fetch("${url}v1/txn", ${JSON.stringify(request)}).catch(() => {})`);
    await other.close();
    expect(await client.get("forged")).toBeUndefined();
    const own = isViaCommand ? { ...request, mode: "same-origin", headers: headersFor(url) } : request;
    await page.evaluate(`fetch("${url}v1/txn", ${JSON.stringify(own)})`);
    expect(await client.get("forged")).toBe("1");
  });

  test("the watch shows each change of its prefix once, also after a pause, and keeps 200", async () => {
    await page.goto(`${url}#watch?prefix=live/`);
    await see("Live", "main");
    await client.put("other", "0");
    await client.put("live/a", "w".repeat(500));
    await see("live/a", "td");
    await press("p");
    await see("Paused");
    await client.delete("live/a");
    await press("p");
    await see("delete", "td");
    expect(await page.locator("td .badge").allTextContents()).toEqual(["delete", "put"]);
    await expectAccessible();
    await Promise.all(Array.from({ length: 210 }, (_, at) => client.put("live/b", `${at}`)));
    await see("212 received");
    expect(await page.locator("tbody tr").count()).toBe(200);
  });

  test("a watch that cannot continue without a gap says so", async () => {
    await press("p");
    await see("Paused");
    for (const value of ["1", "2", "3"]) await client.put("live/c", value);
    await client.compact();
    await cluster.awaitEqual();
    await press("p");
    await see(/not kept/, "[role=alert]");
  });

  test("shows who holds a lock and who waits, and a revoked lease passes the lock on", async () => {
    const [holder] = await Array.fromAsync(client.scan({ prefix: "nightly-backup/" }));
    const waiting = client.elect("nightly-backup", "worker-7", { ttlMs: 600_000 });
    await until(
      "the second worker waits",
      async () => (await client.count({ prefix: "nightly-backup/" })) === 2,
    );
    await page.goto(`${url}#locks`);
    await see(/nightly-backupworker-3.*worker-7/, "tr");
    await expectAccessible();
    await click(`Revoke lease ${holder!.lease}`);
    await save();
    await see("worker-7", "td[data-column=Holder]");
    await (await waiting).release();
    await using _ = await client.lock("report");
    await see(`${hostname()}, process ${process.pid}`, "td[data-column=Holder]");
  });

  test.skipIf(isViaCommand)(
    "manages users and roles, and a user can do only what the roles allow",
    async () => {
      const password = "correct horse battery";
      await client.users.add("root", password);
      await client.users.grant("root", "admin");
      await page.goto(`${url}#users`);
      for (const [button, fields] of [
        ["New role", { name: "reader" }],
        ["Grant a permission to reader", { Prefix: "orders/" }],
        ['Revoke read prefix "orders/" from reader', {}],
        ["Grant a permission to reader", { Prefix: "config/" }],
        ["New user", { name: "ann", password, again: password }],
      ] as const) {
        await click(button);
        await save(fields);
      }
      await click("Grant a role to ann");
      await page.selectOption("[name=role]", "reader");
      await save();
      await see("annreader", "tr");
      await expectAccessible();
      // Leave the page first: it asks for /v1/auth every few seconds, and could take the one silent answer.
      await page.goto("about:blank");
      await client.auth.enable();
      await until(
        "the server of the console has users on",
        async () => (await fetch(`${url}v1/kv`)).status === 401,
      );
      await page.route("**/v1/auth", () => {}, { times: 1 });
      await page.goto(`${url}#users`);
      await see("Connecting", "h1");
      expect(await flawsOf(page)).toEqual([]);
      await page.reload();
      await see("Log in", "h1");
      expect(await flawsOf(page)).toEqual([]);
      await save({ user: "ann", password });
      await openKey("config/search");
      expect(await page.getByRole("button", { name: /^(Edit|Delete)$/ }).count()).toBe(0);
      await page.goto(`${url}#keys?prefix=orders/&key=orders/1041`);
      await see(/orders.*(permi|may not)/i, "[aria-label=Key]");
      expect(await page.context().cookies()).toEqual([]);
      await click("Log out ann");
      await until("the title forgets the cluster", async () => (await page.title()) === "kvraft");
      await save({ user: "root", password });
    },
  );

  test("shows a reserved member, and counts the cluster as healthy", async () => {
    await using single = new Cluster({ nodes: 1, etcd: {} });
    const [own] = await startWithHttp(single);
    const address = single.address(single.add());
    await fetch(`${single.etcdUrls[0]}/v3/cluster/member/add`, {
      method: "POST",
      body: JSON.stringify({ peerURLs: [`http://${address}`] }),
    });
    await using tab = await browser.newPage();
    await tab.goto(`${own}/#cluster`);
    expect(await tab.locator("p.note").textContent()).toStartWith(`${address} is reserved for a voter`);
    expect(await tab.locator("header").first().textContent()).toMatch(/healthy/i);
  });

  test.skipIf(isViaCommand)("tells when members and the server itself are gone", async () => {
    await page.goto(`${url}#cluster`);
    await see("healthy", "header");
    await Promise.all([cluster.kill9(1), cluster.kill9(2)]);
    await see("No leader", "header");
    await page.reload();
    await see(/gamma.*Unreachable/, "tr");
    await cluster.kill9(0);
    await see("The server does not answer");
  });
});
