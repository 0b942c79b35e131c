// Goal: the console works from another machine: that of a secure cluster, directly and behind Debian's nginx, also over plain
// HTTP, where a browser has no Clipboard API. Method: servers, nginx and Chromium run on machines made of namespaces.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import { installDebianPackages } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { password, TeamTab } from "../console/team-tab.ts";
import { secureMachines } from "../security/secure-machines.ts";

const nginx = await installDebianPackages("nginx");
const installed = await installDebianPackages("chromium", "chromium-common", "fonts-dejavu-core");
const manual = await Bun.file(join(import.meta.dir, "../../../docs/http.md")).text();
const proxied = "http://db1:8080/kvraft";
let browser: Browser;
let db1;

const startNginx = () =>
  db1.run(`${nginx.root}/usr/sbin/nginx -p . -c nginx.conf -e nginx.log & nginx=$!
    until curl -sf ${proxied}/readyz; do sleep 0.1; done`);

beforeAll(async () => {
  const { servers, stranger, copy } = await secureMachines();
  [db1] = servers;
  await db1.run("kvraft init --servers db1,db2,db3 --http 127.0.0.1:8001 --yes");
  for (const other of servers.slice(1)) copy(db1, other, "kvraft.yml", "cluster.key");
  // The last server has TLS on its HTTP port, because other machines can reach that.
  servers[2].write("kvraft.yml", servers[2].read("kvraft.yml").replace("127.0.0.1:8001", "0.0.0.0:8001"));
  await Promise.all(servers.map((server) => server.start()));
  await db1.run(`echo '${password}' | kvraft user add ann --timeout 60s; kvraft user grant ann admin`);
  await db1.run("kvraft health --wait 60s");
  const directories = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const ofManual = /```nginx\n(.*?)```/s.exec(manual)![1]!.replace("listen 80;", "listen 8080;");
  db1.write(
    "nginx.conf",
    `daemon off; master_process off; user root root; pid nginx.pid; events {}
    http { access_log off; ${directories.join(" ")} ${ofManual} }`,
  );
  await startNginx();
  const program = `${installed.root}/usr/lib/chromium/chromium`;
  stranger.write("chromium", `#!/bin/sh\nexec ${stranger.launcher.join(" ")} ${program} "$@"\n`);
  chmodSync(stranger.path("chromium"), 0o755);
  browser = await chromium.launch({
    executablePath: stranger.path("chromium"),
    env: { ...process.env, ...installed.environment },
    // The manual forbids adding the cluster's CA to a browser, so a user clicks through the warning.
    args: ["--disable-gpu", "--disable-quic", "--no-proxy-server", "--ignore-certificate-errors"],
  });
});
afterAll(async () => {
  await browser?.close();
  await cleanUp();
});

test.each([
  ["behind nginx", proxied],
  ["with the cluster's TLS", "https://db3:8001"],
])("%s, the console of a secure cluster needs a login, and does its main jobs", async (_, url) => {
  await db1.run("kvraft put shop/tea old");
  await using tab = await TeamTab.open(browser, url, "ann", "#cluster");
  await tab.see("3 of 3 healthy", "header");
  const [download] = await Promise.all([tab.page.waitForEvent("download"), tab.click("Download backup")]);
  await db1.run(`kvraft snapshot inspect ${await download.path()}`);
  await tab.go("#keys?key=shop/tea");
  await tab.edit();
  await tab.page.keyboard.type("not ");
  await tab.save();
  await tab.go("#keys?folder=shop/");
  for (const name of ["Delete all keys that start with shop/", "Delete", "Undo this deletion"])
    await tab.click(name);
  await tab.see("Brought back 1 of 1 key", "dialog");
  expect(await db1.run("kvraft get shop/tea")).toBe("not old\n");
  await tab.go("#users");
  await tab.see("annadmin", "tr");
  expect(tab.refusals).toEqual([]);
});

test("a watch has no gap after a restart of nginx", async () => {
  await using tab = await TeamTab.open(browser, proxied, "ann", "#watch?prefix=live/");
  await tab.see("Live");
  await db1.run("kvraft put live/a 1");
  await tab.see("live/a", "td");
  await db1.run("kill $nginx; wait $nginx; kvraft put live/b 1");
  await tab.see("keeps trying", ".note");
  await startNginx();
  await tab.see("live/b", "td");
  expect(await tab.textsOf("td[data-column=Key]")).toEqual(["live/b", "live/a"]);
});

test("Copy takes a masked value unchanged over plain HTTP", async () => {
  const value = '{"s3cret":\t"ö"}\r\n';
  db1.write("value", value);
  await db1.run("kvraft put copied @value");
  await using tab = await TeamTab.open(browser, proxied, "ann", "#keys?key=copied");
  expect(await tab.page.evaluate("[isSecureContext, 'clipboard' in navigator]")).toEqual([false, false]);
  await tab.click("Copy");
  await tab.see("Copied", "button");
  expect(await tab.page.content()).not.toContain("s3cret");
  await tab.click("New key");
  await tab.page.fill("[name=key]", "pasted");
  await tab.page.press("[aria-label=Value]", "Control+v");
  await tab.save();
  await db1.run("kvraft get pasted --raw > pasted");
  expect(db1.read("pasted")).toBe(value);
});
