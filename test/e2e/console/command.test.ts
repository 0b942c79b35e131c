// Goal: `kvraft console` shows a secure cluster as a server's own console does, and only to whoever has its link.
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { routes } from "../../../src/protocols/http/api/routes.ts";
import { binary } from "../../support/processes/binary.ts";
import { administrator, Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { patiently, started } from "../security/main-port-cluster.ts";
import { chromiumPath, launchBrowser } from "./browser.ts";
import { startConsole } from "./console-command.ts";
import { TeamTab } from "./team-tab.ts";

let cluster;
let browser;
let shopUrl: string;
let site: Awaited<ReturnType<typeof startConsole>>;

const open = ({ origin, token }) => TeamTab.openAsAnybody(browser, origin, `#token=${token}`);

describe.skipIf(chromiumPath === null)("kvraft console", () => {
  beforeAll(async () => {
    cluster = await started({ nodes: 3 });
    shopUrl = (
      await cluster.cli(["user", "add", "shop", "--prefix", "shop/", "--url", patiently])
    ).stdout.trim();
    site = await startConsole(["-c", cluster.servers[0].configPath]);
    browser = await launchBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.[Symbol.asyncDispose]();
    await cleanUp();
  });

  test("gives nothing to a request without the token, of another origin, or for another host", async () => {
    const right = { Authorization: `Bearer ${site.token}` };
    const cases = [
      [401, {}],
      [401, { Authorization: `Bearer ${site.token.slice(1)}` }],
      [403, { ...right, Origin: "http://127.0.0.1:1" }],
      [403, { ...right, "Sec-Fetch-Site": "same-site" }],
      [403, { ...right, Host: "evil.example" }],
    ];
    for (const { method, path } of routes)
      for (const [status, headers] of cases) {
        const response = await fetch(site.origin + path.replaceAll(/\{\w+\}/g, "a"), { method, headers });
        expect([method, path, response.status]).toEqual([method, path, status]);
      }
    expect((await fetch(site.origin, { headers: { Host: "evil.example" } })).status).toBe(403);
    expect(await (await fetch(`${site.origin}/v1/kv/secret`, { headers: right })).text()).toBe("hunter2");
    await using tab = await TeamTab.openAsAnybody(browser, site.origin, "#keys");
    await tab.see("Open the link that kvraft console has printed");
    await tab.go(`#token=${site.token}`);
    await tab.see("cluster-key", "header");
    expect(tab.page.url()).toEndWith("#keys");
  });

  test("opens its links in other tabs of the same browser, also in one that waits for the link", async () => {
    await using context = await browser.newContext();
    const seeKey = (page) => page.getByRole("heading", { name: "secret" }).waitFor();
    const [early, first] = [await context.newPage(), await context.newPage()];
    await early.goto(`${site.origin}/#keys?key=secret`);
    await early.getByText("Open the link").waitFor();
    await first.goto(site.link);
    await early.bringToFront();
    await seeKey(early);
    const link = early.locator(".tree").getByRole("link", { name: "secret" });
    const [late] = await Promise.all([context.waitForEvent("page"), link.click({ button: "middle" })]);
    await late.bringToFront();
    await seeKey(late);
    const wrong = await context.newPage();
    await wrong.goto(`${site.origin}/#token=old`);
    await wrong.getByText("The login has ended").waitFor();
    await late.bringToFront();
    await late.reload();
    await seeKey(late);
  });

  test("gives a new user the URL that user add prints, as a server's own API does", async () => {
    const { user, password } = administrator;
    for (const [origin, Authorization, name] of [
      [site.origin, `Bearer ${site.token}`, "app1"],
      [`https://${cluster.address(0)}`, `Basic ${btoa(`${user}:${password}`)}`, "app2"],
    ]) {
      const response = await fetch(`${origin}/v1/users`, {
        method: "POST",
        body: JSON.stringify({ name, url: true }),
        headers: { Authorization, "Content-Type": "application/json" },
        tls: { rejectUnauthorized: false },
      });
      const { url } = await response.json();
      expect(url.replace(/\w+:\w+@/, "")).toBe(shopUrl.replace(/\w+:\w+@/, ""));
      await using client = makeKVClient(url, { timeoutMs: 60_000 });
      expect((await client.auth.status()).user).toBe(name);
    }
  });

  test("offers a user's own prefix for the locks, keeps it in the address, and names the holder's user", async () => {
    await using client = makeKVClient(shopUrl, { timeoutMs: 60_000 });
    await using _lock = await client.lock("shop/report");
    await using tab = await open(await startConsole([], { KVRAFT_URL: shopUrl }));
    await tab.go("#locks");
    await tab.see(/shop\/report.*user shop/, "[aria-label=Locks]");
    await tab.page.locator(".scopes").getByRole("link", { name: "shop/" }).click();
    await tab.page.reload();
    expect(await tab.page.getByLabel("Prefix of the locks").inputValue()).toBe("shop/");
  });

  test("with a URL, shows that user's keys, and writes as that user", async () => {
    const own = await startConsole([], { KVRAFT_URL: shopUrl });
    const headers = { Authorization: `Bearer ${own.token}` };
    expect((await fetch(`${own.origin}/v1/kv/shop/tea`, { method: "PUT", body: "3", headers })).status).toBe(
      201,
    );
    expect((await fetch(`${own.origin}/v1/kv/secret`, { headers })).status).toBe(403);
    await using tab = await open(own);
    await tab.see("shop", "header");
    await tab.go("#keys?key=shop/tea");
    await tab.edit();
    await tab.page.keyboard.type("0");
    await tab.save();
    expect(tab.refusals).toEqual([]);
    own.child.kill("SIGINT");
    expect([await own.child.exited, readdirSync(own.cwd)]).toEqual([0, []]);
  });

  test("with the key, shows the members, the figures, and who has changed a key and when, and saves a backup", async () => {
    await using tab = await open(site);
    await tab.see("3 of 3 healthy", "header");
    expect(tab.page.url()).not.toContain(site.token);
    await tab.see(/Keys2/, ".summary");
    const [download] = await Promise.all([
      tab.page.waitForEvent("download"),
      tab.page.getByRole("button", { name: /backup/i }).click(),
    ]);
    expect(readFileSync(await download.path(), "latin1")).toStartWith("SQLite format 3");
    const headers = { Authorization: `Bearer ${site.token}` };
    const { versions } = await (await fetch(`${site.origin}/v1/history/shop/tea`, { headers })).json();
    expect(versions).toMatchObject(Array(2).fill({ user: "shop", time: expect.any(String) }));
    expect(await (await fetch(`${site.origin}/v1/figures`, { headers })).json()).toMatchObject({
      members: 3,
    });
  });

  test("offers no change of the key's user", async () => {
    await using tab = await open(site);
    await tab.go("#users");
    await tab.button("Delete user shop").waitFor();
    const row = tab.page.locator("tr", { hasText: "cluster-key" });
    expect(await row.getByRole("button").count()).toBe(0);
    expect(await row.textContent()).toContain("cannot be changed");
    // A server's own console learns the same from the server.
    const { user, password } = administrator;
    const headers = { Authorization: `Basic ${btoa(`${user}:${password}`)}` };
    const answer = await fetch(`https://${cluster.address(0)}/v1/auth`, {
      headers,
      tls: { rejectUnauthorized: false },
    });
    expect(await answer.json()).toMatchObject({ isSecure: true });
  });

  test("at a terminal, opens the browser with no secret in its arguments or variables", async () => {
    const directory = temporaryDirectory();
    const seen = join(directory, "seen");
    writeFileSync(
      join(directory, "xdg-open"),
      `#!/bin/sh\n(echo "$1"; env) > ${seen}.new; mv ${seen}.new ${seen}\n`,
      { mode: 0o755 },
    );
    const env = {
      PATH: `${directory}:/usr/bin:/bin`,
      DISPLAY: ":99",
      KVRAFT_URL: shopUrl,
      TMPDIR: directory,
    };
    track(Bun.spawn([binary, "console"], { env, terminal: { data() {} } }));
    await until("the browser is started", () => existsSync(seen));
    const [path, ...variables] = readFileSync(seen, "utf8").split("\n");
    expect([statSync(path).mode & 0o777, variables.join()]).toEqual([
      0o600,
      expect.not.stringContaining("kvrafts"),
    ]);
    await using page = await browser.newPage();
    await page.goto(`file://${path}`);
    await page.locator("header").filter({ hasText: "shop" }).waitFor();
  });

  test("does not change the password of its own login, and stops asking when that is changed elsewhere", async () => {
    const KVRAFT_URL = (await cluster.cli(["user", "add", "ann", "--url", patiently])).stdout.trim();
    await cluster.cli(["user", "grant", "ann", "admin", patiently]);
    const own = await startConsole([], { KVRAFT_URL });
    const password = "a new long password";
    const present = /:([^:@]+)@/.exec(KVRAFT_URL)[1];
    const put = (path: string, body: object) =>
      fetch(`${own.origin}/v1/${path}/password`, {
        method: "PUT",
        body: JSON.stringify(body),
        headers: { Authorization: `Bearer ${own.token}`, "Content-Type": "application/json" },
      });
    for (const response of [await put("auth", { present, password }), await put("users/ann", { password })])
      expect([response.status, await response.text()]).toEqual([
        400,
        expect.stringContaining("kvraft user password"),
      ]);
    await cluster.cli(["user", "add", "bob", "--no-password", patiently]);
    expect((await put("users/bob", { password })).status).toBe(200);
    await using tab = await open(own);
    await tab.see("ann", "header");
    await tab.go("#users");
    await tab.see("bob");
    expect(await tab.button("Change my password").count()).toBe(0);
    expect(await tab.button("Password of ann").count()).toBe(0);
    await tab.go("#keys?key=shop/tea");
    await tab.edit();
    await tab.page.keyboard.type("0");
    await cluster.cli(["user", "password", "ann", "--no-password", patiently]);
    await tab.see(/The login has ended.*start kvraft console again.*keeps your draft/);
    expect(await tab.textsOf("nav")).toEqual([]);
  });

  test("leaves no temporary directory when its terminal closes", async () => {
    const own = await startConsole([], { KVRAFT_URL: shopUrl });
    expect(readdirSync(own.cwd)).toHaveLength(1);
    own.child.kill("SIGHUP");
    await own.child.exited;
    expect(readdirSync(own.cwd)).toEqual([]);
  });

  test("shows no removed member, and status calls its address unlisted", async () => {
    await using small = await Cluster.start({ nodes: 2 });
    const endpoints = ["-e", [0, 1].map((at) => small.address(at)).join()];
    await using tab = await open(await startConsole(endpoints));
    await tab.see("2 of 2 healthy", "header");
    const gone = 1 - (await small.awaitLeader());
    await small.cli(["member", "remove", small.address(gone), patiently]);
    await small.servers[gone].stop();
    await tab.see("1 of 1 healthy", "header");
    await until("one row", async () => (await tab.textsOf("[aria-label=Members] tbody tr")).length === 1);
    expect((await small.cli(["status"])).stdout).toMatch(
      new RegExp(`^${small.address(gone)} +unlisted`, "m"),
    );
  });

  test("keeps a watch through a failover, and reads stale data without a quorum", async () => {
    await using tab = await open(site);
    await tab.go("#watch?prefix=live/");
    await tab.see("Live");
    const leader = await cluster.awaitLeader();
    cluster.servers[leader].signal("SIGKILL");
    await cluster.cli(["put", "live/after", "1", patiently]);
    await tab.see("live/after");
    await cluster.servers[(leader + 1) % 3].stop();
    const late = await startConsole(["--timeout", "2s"], { KVRAFT_URL: shopUrl });
    await using other = await open(late);
    await other.go("#keys?key=shop/tea");
    await other.see(/Stale data.*was at most/);
  });
});
