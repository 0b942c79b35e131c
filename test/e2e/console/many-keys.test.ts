import { afterAll, beforeAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { Terminal } from "../terminal.ts";
import { chromiumPath, flawsOf, launchBrowser } from "./browser.ts";

// Goal: people find their way among 100,000 keys with colons and 100,000 with slashes, and among thousands of leases.

let cluster;
let client;
let url;
const printed = async (line) => (await cluster.cli(line.split(" "))).stdout;
const secret = JSON.stringify({ apiVersion: "v1", data: { token: "c2VjcmV0".repeat(200) }, kind: "Secret" });

beforeAll(async () => {
  cluster = new Cluster({ nodes: 1 });
  [url] = await startWithHttp(cluster);
  client = cluster.client({ timeoutMs: 60_000 });
  for (const prefix of ["session:", "user/"])
    for (let digit = 0; digit < 10; digit++)
      await client.batch(
        Array.from({ length: 10_000 }, (_, at) => ({
          type: "put",
          key: `${prefix}${digit}${`${at}`.padStart(4, "0")}`,
          value: "v",
        })),
      );
  for (const key of ["settings/db/host:port", "plain"]) await client.put(key, "found it");
  await client.put("settings/secret", secret);
});
afterAll(cleanUp);

test("Tab completes one level at a time, and only what all matches share", async () => {
  const terminal = new Terminal(["repl", "-e", cluster.endpoints], cluster.directory, {
    KVRAFT_HISTFILE: "",
  });
  await terminal.see(">>");
  for (const [keys, shown] of [
    ["get s", "get s"],
    ["\t", "e"],
    ["\t", "session:"],
    ["", "get se"],
    ["t", "t"],
    ["\t", "tings/"],
    ["d", "d"],
    ["\t", "b/"],
    ["\t", "host:port "],
    ["\r", "found it"],
    ["get ses", "get ses"],
    ["\t", "sion:"],
    ["\t", "session:99999"],
  ]) {
    terminal.press(keys);
    await terminal.see(shown);
  }
  terminal.press("54321 -o json\r");
  await terminal.see('"key":"session:54321"');
  terminal.kill("SIGTERM");
  await terminal.ended();
});

test("list --depth and du show both styles", async () => {
  expect(await printed("list --start set --depth 1")).toBe("settings/\nuser/\n");
  expect(await printed("list settings --depth 2 --keys --reverse")).toBe("settings/secret\nsettings/db/\n");
  expect(await printed("list --depth 1 --separator : --limit 2")).toBe("plain\tfound it\nsession:\n");
  expect(await printed("list u --depth 1 -o json")).toBe('{"prefix":"user/"}\n');
  expect(await printed("du --depth 3")).toMatch(
    /100000 {2}session:\n.*100000 {2}user\/\n.* settings\/\n.* settings\/db\/\n.* 1 {2}\(other keys\)\n/,
  );
  expect(JSON.parse(await printed("du -o json"))).toMatchObject({
    prefixes: [{ prefix: "user/" }, { prefix: "settings/" }],
    otherPrefixes: [{ prefix: "session:" }],
  });
});

test("--decode hides a Secret that is stored as JSON", async () => {
  expect(await printed("get settings/secret --decode")).toBe(
    'apiVersion: v1\ndata:\n  token: "(hidden)"\nkind: Secret\n',
  );
  expect(await printed("get settings/secret --decode -o json")).not.toContain("c2Vj");
  expect(await printed("get settings/secret --decode --show-secrets")).toBe(`${secret}\n`);
});

test("all locks are listed beside 3,000 leases", async () => {
  const leak = async (_, at) =>
    client.put(`user/leak/${at}`, "", { lease: await client.leases.grant({ ttlMs: 3_600_000 }) });
  await Promise.all(Array.from({ length: 3000 }, leak));
  for (let at = 0; at < 8; at++) await client.lock(`user/lock${at}`, { ttlMs: 3_600_000 });
  const { locks, more } = await (await fetch(`${url}/v1/locks`)).json();
  expect([locks.length, more]).toEqual([8, false]);
});

test.skipIf(chromiumPath === null)("the console shows all of that", async () => {
  await using browser = await launchBrowser();
  const page = await browser.newPage();
  const region = (name) => page.locator(`[aria-label="${name}"]`);
  const tree = region("Tree of keys");
  await page.goto(`${url}/#keys`);
  await tree.getByText("plain").waitFor();
  expect(await tree.locator("li").allTextContents()).toEqual(["session:", "settings/", "user/", "plain"]);
  await tree.getByText("session:").click();
  await region("Selected prefix").getByText("100,000 keys").waitFor();
  await tree.getByText("Show more").click();
  await tree.getByText("00199", { exact: true }).waitFor();
  await tree.getByText("settings/").click();
  await region("Selected prefix").getByText("Secret (JSON)").waitFor();
  await tree.getByText("secret").click();
  await page.getByText("Show secret").first().waitFor();
  expect(await page.content()).not.toContain("c2Vj");
  await tree.getByText("db/").click();
  await tree.getByRole("link", { name: "host:port" }).waitFor();

  await page.goto(`${url}/#activity`);
  await until(
    "the load of session:",
    async () =>
      (await client.get("session:00001")) && region("Load by prefix").getByText("session:").isVisible(),
  );
  await region("Space").locator(".treemap").getByText("session:").first().click();
  await page.locator(".crumbs").getByText("session:").waitFor();
  expect(await flawsOf(page)).toEqual([]);

  await page.goto(`${url}/#locks`);
  await page.getByText("There are 3,008 leases.").waitFor();
  await region("Locks").getByText("user/lock7").waitFor();
  expect(await region("Locks").locator("tbody tr").count()).toBe(8);
});
