import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { Browser } from "playwright-core";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { awaitEffects, chromiumPath, flawsOf, launchBrowser } from "./browser.ts";
import { password, TeamTab } from "./team-tab.ts";

// Goal: with authentication, each user finds her own keys, is offered only what her roles allow, and loses no edit.

let browser: Browser;
let cluster: Cluster;
let root: KVClient;
let url: string;

const open = (user: string, hash?: string) => TeamTab.open(browser, url, user, hash);
const lines = Array.from({ length: 30 }, (_, at) => `option${at}=old`).join("\n");

/** Adds a user with a role of the same name. */
async function addUser(name: string, ...grants: [access: string, keys: object][]): Promise<void> {
  await root.users.add(name, password);
  await root.roles.add(name);
  for (const [access, keys] of grants) await root.roles.grant(name, access, keys);
  await root.users.grant(name, name);
}

/** Opens the editor on a new value of 30 lines, and changes one of them. */
async function beginEdit(user: string, key: string): Promise<TeamTab> {
  await root.put(key, lines);
  const tab = await open(user, `#keys?key=${key}`);
  await tab.click("Edit");
  await tab.page.fill("[aria-label=Value]", lines.replace("option3=old", "option3=mine"));
  return tab;
}

describe.skipIf(chromiumPath === null)("the console with authentication", () => {
  beforeAll(async () => {
    cluster = new Cluster({ nodes: 1 });
    [url] = await startWithHttp(cluster);
    const first = cluster.client({ timeoutMs: 30_000 });
    await first.users.add("root", password);
    await first.users.grant("root", "admin");
    await first.auth.enable();
    root = cluster.client({ timeoutMs: 30_000, user: "root", password });
    await addUser("alice", ["readwrite", { prefix: "teams/shop/" }]);
    await addUser("rita", ["read", { prefix: "" }]);
    for (const key of ["teams/shop/db/password", "teams/shop/port", "teams/payroll/salaries"])
      for (const value of ["old-s3cret", "new-s3cret"]) await root.put(key, value);
    await root.elect("jobs/nightly", "holder-s3cret", { ttlMs: 600_000 });
    root.elect("jobs/nightly", "waiter-s3cret", { ttlMs: 600_000 }).catch(() => {});
    await until("the waiter's key", async () => (await root.count({ prefix: "jobs/" })) === 2);
    browser = await launchBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.[Symbol.asyncDispose]();
    await cleanUp();
  });

  const editing = ["New key", "Roll back", "Delete", "Undo", "Edit", "Restore this value"];
  const managing = ["Download backup", "Revoke", "New user", "Grant", "Password", "New role"];
  test.each([
    ["root", [...editing, ...managing]],
    ["alice", editing],
    ["rita", []],
  ])(
    "%s visits each page without a refusal, a value in a list, or a forbidden button",
    async (user, allowed) => {
      await using tab = await open(user, "#cluster");
      const offered = new Set<string>();
      const visit = async (name: string, text: string | RegExp, within: string) => {
        await tab.see(text, within);
        await tab.check(`${user}-${name}`);
        for (const label of await tab.textsOf("main button")) offered.add(label);
        const lists = await tab.page.locator("table").evaluateAll((all) => all.map((each) => each.outerHTML));
        expect(lists.join(), name).not.toContain("s3cret");
        if (user === "alice") expect(await tab.page.content(), name).not.toMatch(/payroll|jobs\/|\brita\b/);
      };
      await visit("cluster", "Healthy", "td");
      await tab.go("#keys");
      await tab.see(user === "alice" ? /^teams\/shop\/db\/port$/ : "teams/", ".tree .entries");
      await visit("keys", "db/password", ".folder td");
      await tab.page.getByRole("searchbox").fill("PASS");
      await visit("search", "teams/shop/db/password", ".matches");
      await tab.go("#keys?folder=teams/shop/");
      await visit("prefix", /^db\/password/, ".folder td");
      await tab.click("Changes of the keys that start with teams/shop/");
      await visit("changes", "put teams/shop/port", "dialog td");
      await tab.click("Close");
      await tab.go("#keys?key=teams/shop/port");
      await tab.click("Show value");
      await tab.see("new-s3cret", "pre");
      await visit("key", "root", "[aria-label=History] td");
      await tab.page.getByRole("button", { name: "Show revision" }).first().click();
      await visit("revision", "revision", "dialog h3");
      await tab.click("Close");
      await tab.go("#watch");
      await tab.see("Live");
      for (const key of ["teams/payroll/salaries", "teams/shop/port"]) await root.put(key, "new-s3cret");
      await visit("watch", "teams/shop/port", "td");
      await tab.go("#locks");
      if (user === "alice") await visit("locks", "Nobody holds a lock with this prefix", ".empty");
      else {
        await tab.see("jobs/nightly/", ".lease-keys");
        await visit("locks", "jobs/nightly", "[aria-label=Locks] td");
      }
      await tab.go("#users");
      if (user === "root") await tab.see("teams/shop/", "[aria-label=Roles] td");
      await visit("users", user === "root" ? "rita" : /^read/, "td");
      await tab.go("#activity");
      await visit("activity", "teams/", ".treemap");
      expect([...editing, ...managing].filter((label) => offered.has(label))).toEqual(allowed);
      expect(tab.refusals).toEqual([]);
    },
  );

  test("a user who may only read changes her own password, and must give the present one", async () => {
    await addUser("paula", ["read", { prefix: "" }]);
    const tab = await open("paula", "#users");
    await tab.click("Change my password");
    const change = async (present: string) => {
      const fields = { present, password: "another long password", again: "another long password" };
      for (const [name, text] of Object.entries(fields)) await tab.page.fill(`dialog [name=${name}]`, text);
      await tab.click("Change");
    };
    await change("a guess");
    await tab.see("the present password is wrong", "dialog");
    await change(password);
    await tab.see("You have changed your password", ".login");
    const paula = cluster.client({ timeoutMs: 30_000, user: "paula", password: "another long password" });
    expect((await paula.auth.status()).user).toBe("paula");
  });

  test("the tree, Changes and Watch begin at prefixes, single keys and ranges", async () => {
    const binary = Uint8Array.of(255, 47);
    await addUser(
      "max",
      ["read", { prefix: "docs/" }],
      ["readwrite", { prefix: "docs/drafts/" }],
      ["readwrite", { key: "flags/beta" }],
      ["write", { prefix: "inbox/" }],
      ["readwrite", { start: "shards/b", end: "shards/d" }],
      ["read", { prefix: binary }],
    );
    const others = ["flags/foreign", "inbox/foreign", "shards/a-foreign", "shards/d-foreign"];
    for (const key of [...others, "docs/index", "flags/beta", "shards/b/1", Uint8Array.of(...binary, 0)])
      await root.put(key, "1");
    const [draft, shard] = [await root.put("docs/drafts/a", "1"), await root.put("shards/c", "1")];
    await using tab = await open("max");
    await tab.see("Write the others with kvraft put");
    expect(await tab.textsOf(".tree li")).toEqual(["docs/", "flags/beta", "shards/b … shards/d", "\\xff/"]);
    await tab.check("max-keys");
    expect(await flawsOf(tab.page)).toEqual([]);
    await tab.click("Changes of the key flags/beta");
    await tab.see("put flags/beta", "dialog");
    await tab.click("Close");
    await tab.click("Changes of the keys that start with docs/");
    await tab.see("put docs/index", "dialog");
    const undoButtons = tab.page.getByRole("button", { name: "Undo" });
    expect(await undoButtons.getAttribute("aria-label")).toBe(`Undo revision ${draft}`);
    await tab.click("Close");
    await tab.click("\\xff/");
    await tab.see("\\x00", ".folder td");
    await tab.click("shards/b … shards/d");
    await tab.see("shards/b/1", ".folder td");
    await tab.click("shards/");
    await tab.see(/^b\/1$/, ".folder td");
    await tab.see("shards/b/c", ".tree");
    await tab.check("max-range");
    await tab.click("Changes of the keys that start with shards/ from shards/b to before shards/d");
    await tab.click(`Undo revision ${shard}`);
    await tab.click("Undo 1 key");
    await tab.see("Undid 1 key", "dialog");
    expect(await root.get("shards/c")).toBeUndefined();
    expect(await tab.page.content()).not.toContain("foreign");

    await tab.go("#watch");
    for (const [scope, key] of [
      ["flags/beta", "flags/beta"],
      ["shards/b … shards/d", "shards/c"],
    ]) {
      await tab.page.locator(".scopes").getByRole("link", { name: scope }).click();
      await tab.see(scope, ".scopes [aria-current=true]");
      await tab.see("Live");
      for (const each of [...others, key]) await root.put(each, "2");
      await tab.see(key, "td");
      expect(await tab.textsOf("td[data-column=Key]")).toEqual([key]);
    }
    await tab.check("max-watch");
    expect(await flawsOf(tab.page)).toEqual([]);
    await tab.go("#watch?prefix=inbox/");
    await tab.see("needs the permission to read", ".note");
    await tab.go("#keys?key=inbox/mine");
    await tab.see("no permission to read this key", ".note");
    expect(tab.refusals).toEqual([]);
  });

  test("an administrator is warned before she locks herself out", async () => {
    await using tab = await open("root", "#users");
    for (const [button, warning] of [
      ["Revoke admin from root", "You lose the role admin"],
      ["Delete user root", "Your login ends"],
      ["Password of root", "Your login ends"],
    ]) {
      await tab.click(button);
      await tab.see(warning, "dialog .warn");
      await tab.click("Cancel");
    }
    await tab.click("Delete user alice");
    expect(await tab.textsOf("dialog .warn")).toEqual([]);
  });

  test("a user who may read all keys is offered to revoke only the leases whose keys she may write", async () => {
    await addUser("lee", ["read", { prefix: "" }], ["write", { prefix: "lee/" }]);
    const lease = await root.leases.grant({ ttlMs: 600_000 });
    await root.put("lee/a", "1", { lease });
    await using tab = await open("lee", "#locks");
    await tab.see("jobs/nightly/", ".lease-keys");
    await tab.see("Revoke", "td");
    const revoke = tab.page.getByRole("button", { name: "Revoke" });
    expect(await revoke.getAttribute("aria-label")).toBe(`Revoke lease ${lease}`);
  });

  test("she may also revoke an empty and a large lease, and undo her change of many keys", async () => {
    await addUser("liz", ["read", { prefix: "" }], ["write", { prefix: "wide/liz/" }]);
    const [empty, lease] = await Promise.all([1, 2].map(() => root.leases.grant({ ttlMs: 600_000 })));
    const putAll = (prefix, length, options = {}) =>
      Promise.all(Array.from({ length }, (_, at) => root.put(`${prefix}${at}`, "1", options)));
    await putAll("wide/liz/leased/", 1001, { lease });
    await using tab = await open("liz", "#locks");
    for (const id of [empty, lease]) {
      await tab.click(`Revoke lease ${id}`);
      await tab.click("Revoke");
      await tab.page.getByRole("button", { name: `Revoke lease ${id}` }).waitFor({ state: "detached" });
    }
    await putAll("wide/liz/", 26);
    await root.deleteRange({ prefix: "wide/" });
    await tab.go("#keys?prefix=wide/");
    await tab.click("Changes of the keys that start with wide/");
    await tab.page.locator("dialog tr", { hasText: "26 deleted" }).getByRole("button").click();
    await tab.click("Undo 26 keys");
    await tab.see("Undid 26 keys", "dialog");
  });

  test.each(["#cluster", "#keys?key=teams/shop/port"])(
    "Back to %s closes an editor without a change",
    async (earlier) => {
      await using tab = await open("alice", earlier);
      await tab.go("#keys?key=teams/shop/db/password");
      await tab.see("db/password", "[aria-label=Key] h2");
      await tab.edit();
      await tab.page.goBack();
      await tab.go("#keys?folder=teams/shop/");
      await tab.see("port", ".folder td");
      expect(await tab.page.locator("dialog").count()).toBe(0);
    },
  );

  test("Back keeps the draft of a new key, which belongs to no selected key", async () => {
    await using tab = await open("alice", "#keys?folder=teams/shop/");
    await tab.go("#keys?key=teams/shop/port");
    await tab.see("port", "[aria-label=Key] h2");
    await tab.click("New key");
    await tab.page.fill("[aria-label=Value]", "kept");
    await tab.page.goBack();
    await tab.see("port", ".folder td");
    await tab.see("New key", "dialog h2");
    await tab.page.fill("[name=key]", "teams/shop/after-back");
    await tab.click("Save");
    await tab.see("after-back", "[aria-label=Key] h2");
    expect(await root.get("teams/shop/after-back")).toBe("kept");
    await root.delete("teams/shop/after-back");
  });

  test("a watch says if it covers only a part of the typed prefix", async () => {
    await addUser("pia", ["read", { prefix: "pia/a/" }], ["read", { prefix: "pia/b/" }]);
    await using tab = await open("pia", "#watch?prefix=pia/");
    await tab.see(/watches only .*pia\/a\//, ".note");
    await tab.go("#watch?prefix=pia/b/");
    await tab.see("pia/b/", ".scopes [aria-current=true]");
    expect(await tab.textsOf(".note")).toEqual([]);
  });

  test("a watch continues after a new login of its user, and not for another user", async () => {
    await addUser("walt", ["read", { prefix: "walt/" }]);
    await using tab = await open("walt", "#watch?prefix=walt/");
    const endLogin = async () => {
      await root.users.setPassword("walt", password);
      await tab.see("Log in", "h1");
    };
    await tab.see("Live");
    await endLogin();
    await root.put("walt/missed", "1");
    await tab.logIn("walt");
    await tab.see("walt/missed", "td");
    await tab.go("#keys");
    await endLogin();
    await tab.logIn("rita");
    expect(await tab.page.getByRole("link", { name: "Watch" }).getAttribute("href")).toBe("#watch");
    await tab.go("#watch?prefix=walt/");
    await tab.see(/^0 received/, "small");
  });

  test("New key proposes the prefix that a user with several has searched for", async () => {
    await addUser("nora", ["readwrite", { prefix: "jobs/" }], ["readwrite", { prefix: "shop/" }]);
    await using tab = await open("nora", "#keys?prefix=sho");
    await tab.click("New key");
    expect(await tab.page.inputValue("[name=key]")).toBe("shop/");
  });

  test("a user with a prefix sees its locks, and rolls back the changes of one user", async () => {
    await addUser("otto", ["readwrite", { prefix: "otto/" }]);
    await using lock = await root.lock("otto/report");
    const good = await root.put("otto/conf/a", "good");
    await root.put("otto/conf/a", "bad");
    await using otto = cluster.client({ timeoutMs: 30_000, user: "otto", password });
    await root.batch(["b", "c"].map((name) => ({ type: "put", key: `otto/conf/${name}`, value: "bad" })));
    await otto.put("otto/conf/b", "mine");
    await using tab = await open("otto", "#locks");
    await tab.page.getByLabel("Prefix of the locks").fill("otto/");
    await tab.page.keyboard.press("Enter");
    await tab.see(`${lock.fence}`, "[aria-label=Locks] [data-column=Fence]");
    await tab.go("#keys?folder=otto/conf/");
    await tab.click("Roll back the keys that start with otto/conf/");
    await tab.page.fill("[name=to]", `${good}`);
    await tab.page.fill("[name=author]", "root");
    await tab.click("Preview");
    await tab.see(/only the changes of root.*2 in conflict/, "dialog");
    await tab.click("Roll back 1 key");
    await tab.see("Rolled back 1 key", "dialog");
    expect([await root.get("otto/conf/a"), await root.get("otto/conf/b")]).toEqual(["good", "mine"]);
    for (const name of ["Close", "Roll back the keys that start with otto/conf/"]) await tab.click(name);
    await tab.page.fill("[name=to]", `${good}`);
    await tab.page.fill("[name=author]", "root");
    await tab.page.getByLabel("Take back each key").check();
    await tab.click("Preview");
    await tab.see(/1 to delete, 1 in conflict/, "dialog");
    await root.deleteRange({ prefix: "otto/conf/" });
  });

  test("a conflict says that the key has lost its lease", async () => {
    const lease = await root.leases.grant({ ttlMs: 600_000 });
    await root.put("teams/shop/leased", "1", { lease });
    await using tab = await open("alice", "#keys?key=teams/shop/leased");
    await tab.click("Edit");
    await tab.page.fill("[aria-label=Value]", "2");
    await root.leases.revoke(lease);
    await tab.click("Save");
    await tab.see("has lost its lease", "dialog");
  });

  test("a grant on one more key changes neither a running watch nor the start of a new key", async () => {
    await addUser("wes", ["readwrite", { prefix: "wes/" }]);
    await using tab = await open("wes", "#watch");
    await tab.see("Live");
    await root.roles.grant("wes", "readwrite", { key: "motd" });
    await tab.see("motd", ".scopes");
    expect(await tab.textsOf(".scopes [aria-current=true]")).toEqual(["wes/"]);
    await root.put("wes/a", "1");
    await tab.see("wes/a", "td");
    await tab.go("#keys");
    await tab.click("New key");
    expect(await tab.page.inputValue("[name=key]")).toBe("wes/");
  });

  test("the switch that hides the values takes neither the first focus of a dialog nor the shortcuts", async () => {
    await using tab = await open("alice");
    await tab.click("Changes of the keys that start with teams/shop/");
    await tab.see("put", "dialog td");
    expect(await tab.page.evaluate("document.activeElement.tagName")).toBe("DIALOG");
    await tab.click("Close");
    await tab.page.getByLabel("Hide values").uncheck();
    await tab.page.keyboard.press("n");
    await tab.see("New key", "dialog h2");
  });

  test("an open page follows a change of roles, and keeps the draft", async () => {
    await addUser("joe", ["readwrite", { prefix: "joe/" }]);
    await using tab = await beginEdit("joe", "joe/app");
    await root.users.grant("joe", "alice");
    await root.users.revoke("joe", "joe");
    await tab.page.keyboard.press("Control+Enter");
    await tab.see("Permission denied", "dialog [role=alert]");
    await tab.see(/^teams\/shop\//, ".tree .entries");
    await tab.see("option3=mine", "[aria-label=Value]");
    await tab.check("denied");
    await tab.click("Cancel");
    await tab.go("#watch");
    await tab.see("Live");
    tab.refusals.length = 0;
    await root.users.revoke("joe", "alice");
    await tab.see("your roles allow no keys", ".note");
    expect(tab.refusals).toEqual([]);
  });

  test("a conflict shows the difference in the window, and only the button Overwrite replaces what it shows", async () => {
    const key = "teams/shop/conflict";
    await using tab = await beginEdit("alice", key);
    const { page } = tab;
    const theirs = lines.replace("option25=old", "option25=theirs");
    const writes: string[] = [];
    page.on("request", (request) => request.method() === "PUT" && writes.push(request.url()));
    await root.put(key, theirs);
    await page.keyboard.press("Control+Enter");
    await tab.see("Nothing was written", "dialog [role=alert]");
    await tab.check("conflict");
    expect(await tab.textsOf(".diff :is(del, ins)")).toEqual([
      "-option3=old\n",
      "+option3=mine\n",
      "-option25=theirs\n",
      "+option25=old\n",
    ]);
    const bottomOf = (selector: string) =>
      page
        .locator(selector)
        .boundingBox()
        .then((box) => box.y + box.height);
    for (const selector of [".diff", ".choices"]) expect(await bottomOf(selector)).toBeLessThan(720);
    for (const pressed of ["Control+Enter", "Enter", "Escape"]) await page.keyboard.press(pressed);
    await page.press("[name=ttl]", "Enter");

    const again = await root.put(key, `${theirs}\nmore=theirs`);
    await tab.click("Overwrite");
    await tab.see(`changed again, at revision ${again}`, "dialog [role=alert]");
    await tab.see("more=theirs", "del");
    await page.keyboard.press("Enter");
    await root.delete(key);
    await tab.click("Overwrite");
    await tab.see("has been deleted", "dialog [role=alert]");
    await tab.check("deleted");
    expect([writes.length, await root.get(key)]).toEqual([3, undefined]);
    await tab.click("Overwrite");
    await tab.click("Show value");
    await tab.see("option3=mine", "[aria-label=Key] pre");

    await tab.click("Edit");
    await page.fill("[aria-label=Value]", "second thoughts");
    await root.put(key, "theirs", { ttlMs: 600_000 });
    await tab.click("Save");
    await tab.see("a TTL, which Overwrite removes", "dialog");
    await tab.click("Discard my change");
    await page.waitForSelector("dialog", { state: "detached" });
    await tab.click("New key");
    expect(await page.inputValue("[name=key]")).toBe("teams/shop/");
    await page.fill("[name=key]", key);
    await page.fill("[aria-label=Value]", lines);
    await page.keyboard.press("Control+Enter");
    await tab.see("exists already", "dialog [role=alert]");
    await tab.check("exists");
    expect(await root.get(key)).toBe("theirs");
  });

  test("a draft outlasts the end of the login, in memory and only for the same user", async () => {
    await addUser("eve", ["readwrite", { prefix: "eve/" }]);
    await using tab = await beginEdit("eve", "eve/app");
    const { page } = tab;
    // A new password ends a login as its expiry does.
    const endLogin = async () => {
      await root.users.setPassword("eve", password);
      await tab.see("Log in as the same user", ".note");
    };
    await page.fill("[name=ttl]", "2h");
    await endLogin();
    await tab.check("expired");
    expect(await page.content()).not.toContain("mine");
    expect(await page.evaluate("JSON.stringify([localStorage, sessionStorage])")).toBe("[{},{}]");
    await root.put("eve/app", "theirs");
    await tab.logIn("eve");
    await tab.see("option3=mine", "[aria-label=Value]");
    expect(await page.inputValue("[name=ttl]")).toBe("2h");
    await page.keyboard.press("Control+Enter");
    await tab.see("theirs", "del");

    await endLogin();
    await tab.logIn("alice");
    await tab.see("port", ".folder td");
    expect(page.url() + (await page.content())).not.toMatch(/mine|eve(\/|%2F)/);
    await tab.click("Log out alice");
    await tab.logIn("eve");
    await tab.see("app", ".folder td");
    expect(await page.locator("dialog").count()).toBe(0);
  });

  test("the login page says why a login has ended, also after a reload of the page", async () => {
    await addUser("ned", ["read", { prefix: "" }]);
    await using tab = await open("ned");
    await root.users.setPassword("ned", password);
    await tab.see("has a new password", ".login");
    await tab.logIn("ned");
    await tab.click("Log out ned");
    await tab.see("Log in", "h1");
    expect(await tab.textsOf(".note")).toEqual([]);
    await tab.page.evaluate(`sessionStorage.setItem("kvraft-token", "old")`);
    await tab.page.reload();
    await tab.see("very old, or from another cluster", ".login");
  });

  test("what the user types after the end of the login reaches no field and no shortcut", async () => {
    await addUser("tim", ["readwrite", { prefix: "tim/" }]);
    await using tab = await beginEdit("tim", "tim/app");
    const { page } = tab;
    await root.users.setPassword("tim", password);
    await tab.see("Log in as the same user", ".note");
    await awaitEffects(page);
    await page.keyboard.type("s3cret?");
    expect(await page.inputValue("[name=user]")).toBe("");
    expect(await page.evaluate("document.activeElement.tagName")).toBe("BODY");
  });

  test("the next user of a tab gets no key of the earlier one from the address, a reload or Back", async () => {
    const hash = "#keys?key=teams/payroll/salaries";
    await using tab = await open("rita", hash);
    const { page } = tab;
    await tab.go("#watch?prefix=teams/payroll/");
    await tab.see("Live");
    await page.goBack();
    await tab.see("teams/payroll/salaries", "[aria-label=Key] h2");
    await page.goForward();
    await tab.see("Live");
    await tab.click("Log out rita");
    await tab.see("Log in", "h1");
    expect(page.url()).toBe(`${url}/#watch`);
    await page.reload();
    await tab.logIn("alice");
    await page.goBack();
    await tab.see("Keys", "h1");
    expect(page.url() + (await page.content())).not.toContain("payroll");
  });

  test("the login form stops asking with the certificate of a deleted user", async () => {
    const ca = await TestCa.make(temporaryDirectory());
    const listen = `127.0.0.1:${freePorts(1)[0]}`;
    await using secure = await Cluster.start({
      nodes: 1,
      tls: await ca.server(),
      settings: { http: { listen } },
    });
    const admin = secure.client({ timeoutMs: 30_000, tls: await ca.client("root") });
    for (const user of ["root", "alice"]) await admin.users.add(user, null);
    await admin.users.grant("root", "admin");
    await admin.auth.enable();
    const [origin, { cert, key }] = [`https://${listen}`, await ca.client("alice")];
    await using context = await browser.newContext({
      ignoreHTTPSErrors: true,
      clientCertificates: [{ origin, certPath: cert, keyPath: key }],
    });
    const page = await context.newPage();
    await page.clock.install();
    await page.goto(origin);
    await page.locator("header").getByText("alice").waitFor();
    await admin.users.delete("alice");
    await page.locator("[name=user]").waitFor();
    await page.evaluate("window.asked = []; window.fetch = (path) => new Promise(() => asked.push(path)); 0");
    await page.clock.runFor(60_000);
    expect(await page.evaluate<string[]>("asked")).toEqual([]);
  });

  test("the polling outlasts a 403 of a proxy, and stops after a denial by kvraft", async () => {
    await using tab = await open("root", "#cluster");
    const { page } = tab;
    await tab.see("Healthy", "header");
    await page.route("**/v1/figures*", (route) => route.fulfill({ status: 403, body: "Forbidden" }));
    await tab.see("status 403");
    await page.unrouteAll();
    await page.getByText("status 403").first().waitFor({ state: "detached" });

    const json = { error: { code: "ErrPermission", message: "Permission denied" } };
    await page.route("**/v1/figures*", (route) => route.fulfill({ status: 403, json }));
    await tab.see("Permission denied");
    tab.refusals.length = 0;
    // The permissions are polled every five seconds, and the figures would be each second.
    for (const _ of [1, 2]) await page.waitForResponse("**/v1/auth");
    expect(tab.refusals).toEqual([]);
  });

  test("the browser remembers the switch that hides the values", async () => {
    await using tab = await open("root", "#keys?folder=teams/shop/");
    const hiding = tab.page.getByLabel("Hide values");
    await tab.see("••••••", "td");
    await hiding.uncheck();
    await tab.see("new-s3cret", "td");
    await tab.page.reload();
    await tab.see("new-s3cret", "td");
    await tab.go("#locks");
    await tab.see(/holder-s3cret.*waiter-s3cret/, "tr");
    await hiding.check();
    await tab.page.reload();
    await tab.see("••••••", "td[data-column=Holder]");
  });

  test("an opened key masks its value until the user asks for it", async () => {
    await using tab = await open("alice", "#keys?key=teams/shop/db/password");
    const expectMask = async () => {
      await tab.see("••••••", "[aria-label=Key] pre");
      expect(await tab.page.content()).not.toContain("s3cret");
    };
    await expectMask();
    await tab.check("masked");
    expect(await flawsOf(tab.page)).toEqual([]);
    for (const maskAgain of [
      () => tab.click("Hide value"),
      () => tab.go("#keys?key=teams/shop/port"),
      async () => {
        await tab.page.getByLabel("Hide values").uncheck();
        await tab.see("s3cret", "td");
        await tab.page.getByLabel("Hide values").check();
      },
    ]) {
      await tab.click("Show value");
      await tab.see("new-s3cret", "[aria-label=Key] pre");
      await maskAgain();
      await expectMask();
    }
  });

  test.each(["with", "without"])(
    "Copy takes a masked value unchanged, %s the Clipboard API",
    async (kind) => {
      const value = `{"s3cret":  "${kind} ö"}\r\n`;
      await root.put("teams/shop/copied", value);
      await using tab = await open("alice", "#keys?key=teams/shop/copied");
      const { page } = tab;
      await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
      await page.evaluate("window.board = navigator.clipboard; 0");
      // A page without TLS lacks it, except on localhost.
      if (kind === "without") await page.evaluate("delete Navigator.prototype.clipboard");
      await tab.click("Copy");
      await tab.see("Copied", "button");
      expect(await page.evaluate<string>("board.readText()")).toBe(value);
      expect(await page.content()).not.toContain("s3cret");
      await root.delete("teams/shop/copied");
    },
  );

  test("the page Users does not draw its rows again for each status", async () => {
    await using tab = await open("root", "#cluster");
    const { page } = tab;
    await page.evaluate(`window.reads = 0;
      const { json } = Response.prototype;
      Response.prototype.json = async function () {
        const answer = await json.call(this);
        const counted = ({ name, roles }) => ({ roles, get name() { reads++; return name; } });
        return this.url.endsWith("/users") ? { users: answer.users.map(counted) } : answer;
      }; 0`);
    await tab.go("#users");
    await tab.see("rita", "[aria-label=Users] td");
    await tab.see("rita", "[aria-label=Roles] td");
    const reads = await page.evaluate<number>("reads");
    expect(reads).toBeGreaterThan(0);
    for (const _ of [1, 2, 3]) await page.waitForResponse("**/v1/figures*");
    expect(await page.evaluate<number>("reads")).toBe(reads);
  });

  test("keys that differ by a space at either end look different", async () => {
    for (const key of ["gap/a", "gap/a ", "gap/ a"]) await root.put(key, `[${key}]`);
    await using tab = await open("root", "#keys?folder=gap/");
    await tab.see("3 keys");
    for (const selector of [".tree a", ".folder td a"]) {
      await tab.see("a", selector);
      expect(await tab.page.locator(selector).allInnerTexts()).toEqual(["\\x20a", "a", "a\\x20"]);
    }
    await tab.page.locator(".tree a").last().click();
    await tab.click("Show value");
    await tab.see("[gap/a ]", "pre");
    expect(await tab.page.innerText("[aria-label=Key] h2")).toBe("gap/a\\x20");
    await tab.check("spaces");
  });

  test("the search finds a space at the end of a key, typed or escaped, and lists the key once", async () => {
    for (const key of ["end/db ", "end/db", "old/end/db "]) await root.put(key, "1");
    await using tab = await open("root");
    for (const [part, matches] of [
      ["db ", ["end/db\\x20", "old/end/db\\x20"]],
      ["end/db ", ["old/end/db\\x20"]],
      ["db\\x20", ["end/db\\x20", "old/end/db\\x20"]],
    ] as const) {
      await tab.go(`#keys?prefix=${encodeURIComponent(part)}`);
      await tab.page.reload();
      await tab.see("Keys that contain it", ".matches");
      expect(await tab.textsOf(".matches a"), part).toEqual([...matches]);
    }
  });
});
