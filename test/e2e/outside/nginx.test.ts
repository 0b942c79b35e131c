import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { chromium } from "playwright-core";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";

// Goal: the API, a watch and the console work behind Debian's nginx, with the configuration of the manual and with the
// shortest one.

const nginx = await installDebianPackages("nginx");
const browser = await installDebianPackages("chromium", "chromium-common", "fonts-dejavu-core");
const manual = await Bun.file(join(import.meta.dir, "../../../docs/http.md")).text();
const [manualPort, defaultPort] = freePorts(2);
const proxies = [
  ["the manual's configuration", manualPort],
  ["nginx's defaults", defaultPort],
] as const;
const urlOf = (port = manualPort) => `http://127.0.0.1:${port}/kvraft`;
let client: KVClient;

beforeAll(async () => {
  const cluster = new Cluster({ nodes: 1 });
  const [url] = await startWithHttp(cluster, { KVRAFT_HTTP_HOSTS: "[db.example.com]" });
  client = cluster.client({ timeoutMs: 30_000 });
  const ofManual = /```nginx\n(.*?)```/s
    .exec(manual)![1]!
    .replace("listen 80;", `listen 127.0.0.1:${manualPort};`)
    .replace("http://127.0.0.1:8001", url!);
  const directories = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const path = join(cluster.directory, "nginx.conf");
  await Bun.write(
    path,
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${directories.join(" ")}
      ${ofManual}
      server { listen 127.0.0.1:${defaultPort}; location /kvraft/ { proxy_pass ${url}/; } }
    }`,
  );
  const command = [`${nginx.root}/usr/sbin/nginx`, "-p", cluster.directory, "-c", path, "-e", "stderr"];
  track(Bun.spawn(command, { env: nginx.environment, stderr: "inherit" }));
  const isReady = () =>
    fetch(`${urlOf()}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until("nginx answers", isReady);
});
afterAll(cleanUp);

test("the manual's configuration passes keys and the largest value on unchanged", async () => {
  const body = "v".repeat(8 * 1024 * 1024);
  const url = `${urlOf()}/v1/kv/a//b%2F..%2Fc%ff%3F`;
  expect((await fetch(url, { method: "PUT", body })).status).toBe(201);
  expect((await client.get(Buffer.from("a//b/../c\xff?", "latin1")))?.length).toBe(body.length);
  expect((await (await fetch(url)).text()).length).toBe(body.length);
});

test.each(proxies)("with %s, conditions and the pages of a list work", async (_, port) => {
  const put = (key: string, headers = {}) =>
    fetch(`${urlOf(port)}/v1/kv/${port}/${key}`, { method: "PUT", body: key, headers });
  const condition = { "If-Match": (await put("a")).headers.get("ETag") };
  expect([(await put("a", condition)).status, (await put("a", condition)).status]).toEqual([200, 412]);
  await put("b");
  const url = `${urlOf(port)}/v1/kv?prefix=${port}/&limit=1`;
  const { next, nextQuery } = (await (await fetch(url)).json()) as { next: string; nextQuery: string };
  const second = await fetch(new URL(port === manualPort ? next : nextQuery, url));
  expect(await second.json()).toMatchObject({ records: [{ value: "b" }], more: false });
});

test.each(proxies)("with %s, a watch gets each change at once, and resumes", async (_, port) => {
  const key = `watched${port}`;
  const open = async (headers = {}) => (await fetch(`${urlOf(port)}/v1/watch?key=${key}`, { headers })).body!;
  const readUntil = async (stream: ReadableStream<Uint8Array>, revision: number) => {
    let text = "";
    for await (const chunk of stream) {
      text += Buffer.from(chunk);
      if (text.includes(`"type":"put","revision":${revision}}`)) break;
    }
    return text.match(/"value":"\w+"/g);
  };
  const live = await open();
  const first = await client.put(key, "one");
  expect(await readUntil(live, first)).toEqual(['"value":"one"']);
  const second = await client.put(key, "two");
  expect(await readUntil(await open({ "Last-Event-ID": `${first}` }), second)).toEqual(['"value":"two"']);
});

test.each(proxies)("with %s, the console reads, writes and watches under a host name", async (_, port) => {
  await using running = await chromium.launch({
    executablePath: `${browser.root}/usr/lib/chromium/chromium`,
    env: { ...process.env, ...browser.environment },
    args: [
      "--disable-gpu",
      "--disable-quic",
      "--no-proxy-server",
      "--host-resolver-rules=MAP db.example.com 127.0.0.1, MAP * ~NOTFOUND",
    ],
  });
  const page = await running.newPage();
  const key = `console${port}`;
  await client.put(key, "old");
  await page.goto(`http://db.example.com:${port}/kvraft#keys?key=${key}`);
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  await page.fill("[aria-label=Value]", "new");
  await page.keyboard.press("Control+Enter");
  await until("the console has written", async () => (await client.get(key)) === "new");
  await page.goto(`http://db.example.com:${port}/kvraft/#watch`);
  await page.waitForSelector("[aria-label=Changes] .badge.good");
  await client.put(key, "watched");
  await page.getByText("watched", { exact: true }).waitFor();
});
