import { afterAll, beforeAll, expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import type { Browser, Page } from "playwright-core";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { etcd3Of } from "../etcd/clients.ts";
import { chromiumPath, fillLogin, flawsOf, launchBrowser } from "./browser.ts";

// Goal: one command names the cause of an incident, and so does the console. Method: five incidents, one after the other,
// on three servers under background load. With SCREENSHOTS=directory, the page is saved as pictures.

if (chromiumPath === null)
  console.warn("The incidents are not looked for in the console: chromium is not in the PATH");

let cluster: Cluster;
let client: KVClient;
let urls: string[];
let background: AsyncDisposable;
let browser: Browser | undefined;
let page: Page | undefined;
const pageErrors: Error[] = [];
const slowFlag = (index: number) => `${cluster.directory}/slow${index}`;

/** Sends `width` requests at a time until it is disposed. */
function load(
  width: number,
  pauseMs: number,
  send: (count: number) => PromiseLike<unknown>,
): AsyncDisposable {
  let isOver = false;
  const done = (async () => {
    for (let count = 0; !isOver && count < 100_000; await Bun.sleep(pauseMs))
      await Promise.allSettled(Array.from({ length: width }, () => send(count++)));
  })();
  return {
    [Symbol.asyncDispose]() {
      isOver = true;
      return done;
    },
  };
}

async function prints(args: string[], wanted: RegExp): Promise<string> {
  let text = "";
  await until(
    `kvraft ${args} prints ${wanted}`,
    async () => {
      await Bun.sleep(300);
      text = (await cluster.cli(args)).stdout;
      return wanted.test(text);
    },
    40_000,
    () => text,
  );
  return text;
}

const firstOf = (card: string, text: string) =>
  page?.locator(`[aria-label="${card}"] tbody tr:first-child`).getByText(text, { exact: true });

beforeAll(async () => {
  cluster = new Cluster({
    etcd: {},
    timings: { heartbeat: "200ms", electionMin: "3s", electionMax: "4s" },
    limits: { quotaBytes: "16MiB" },
    settings: { slowRequest: "150ms" },
  });
  urls = freePorts(3).map((port, index) => {
    cluster.servers[index].environment = {
      KVRAFT_HTTP_LISTEN: `127.0.0.1:${port}`,
      KVRAFT_TEST_SLOW: slowFlag(index),
    };
    cluster.restart(index);
    return `http://127.0.0.1:${port}`;
  });
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  client = cluster.client({ timeoutMs: 30_000 });
  background = load(4, 200, (count) =>
    count % 2 ? client.get(`users/${count}`) : client.put(`orders/${count % 50}`, "paid"),
  );
  browser = chromiumPath === null ? undefined : await launchBrowser();
  page = await browser?.newPage();
  page?.on("pageerror", (error) => pageErrors.push(error));
  await page?.goto(`${urls[0]}/#activity`);
});

afterAll(async () => {
  await background?.[Symbol.asyncDispose]();
  await browser?.close();
  await cluster[Symbol.asyncDispose]();
  await cleanUp();
});

test("a flooded prefix is named, with the client that floods it", async () => {
  using etcd = etcd3Of(cluster, ((await cluster.awaitLeader()) + 1) % 3);
  await using _ = load(20, 100, (count) =>
    etcd.put(`/registry/events/${count}/state`).value("v".repeat(100)),
  );
  await prints(["top"], /PREFIX\n.* \/registry\/events\/\n[\s\S]*CLIENT\n.* 127.0.0.1 \(etcd\)\n/);
  await firstOf("Load by client", "127.0.0.1 · etcd")?.waitFor();
  await firstOf("Load by prefix", "/registry/events/")?.click();
  await page?.waitForURL(/#keys\?prefix=%2Fregistry%2Fevents%2F$/);
  await page?.goBack();
});

test("a hot key is named, although its reads go to all members", async () => {
  await client.put("config/flags", "dark-mode");
  await using _ = load(12, 100, async (count) =>
    (await fetch(`${urls[count % 3]}/v1/kv/config/flags`)).text(),
  );
  await prints(["top", "--by", "key"], /KEY\n +[1-9]\d+ .* config\/flags\n/);
  await firstOf("Load by key", "config/flags")?.click();
  await page?.getByText("dark-mode").first().waitFor();
  await page?.goBack();
});

test("a slow disk on a follower is named", async () => {
  const follower = ((await cluster.awaitLeader()) + 1) % 3;
  const sentence = new RegExp(`${cluster.address(follower)}: the disk needs \\d{3,} ms for a sync`);
  writeFileSync(slowFlag(follower), "");
  try {
    await prints(["status"], sentence);
    await prints(["top"], sentence);
    await page?.locator(".activity .note.warn").getByText(sentence).waitFor();
    // With both followers slow, writes are slow.
    writeFileSync(slowFlag((follower + 1) % 3), "");
    await prints(["top"], /put orders\/ \S+ from 127.0.0.1:\d+ \(native\)\n.* quorum \d{3}/);
    await page
      ?.locator('[aria-label="Slow requests"] tr', { hasText: /orders\/.*quorum \d{3}/ })
      .first()
      .waitFor();
  } finally {
    for (const index of urls.keys()) rmSync(slowFlag(index), { force: true });
  }
});

test("a key with conflicts is named, although other keys have more requests", async () => {
  await using _ = load(6, 100, (count) =>
    count % 3 === 0 ? client.compareAndSet("stock/tea", "never", "1") : client.get("stock/coffee"),
  );
  await prints(["top", "--by", "key"], /CONFLICTS\/S {2}KEY\n.* [1-9]\d {2}stock\/tea\n/);
  await page?.goto(`${urls[0]}/#activity`);
  await firstOf("Load by key", "stock/tea")?.waitFor();
  await page
    ?.locator('[aria-label="Load by key"] tbody tr:first-child [data-column="Conflicts/s"]', {
      hasText: /^[1-9]\d/,
    })
    .waitFor();
});

// This incident comes last, because a full quota may refuse the writes of the others.
test("a prefix that fills the quota is named by the command that the refusal points to", async () => {
  for (let count = 0; count < 10; count++) await client.put("config/catalog", "v".repeat(100_000));
  await client.put(`odd/<b>\x1b[2J${"long".repeat(200)}`, "v".repeat(400_000));
  let count = 0;
  const upload = () =>
    client.put(`uploads/${count % 4 ? "videos" : "images"}/${count++}`, "v".repeat(300_000));
  const refusal = await until(
    "a refusal",
    () =>
      upload().then(
        () => undefined,
        (error) => error,
      ),
    40_000,
  );
  expect(refusal).toMatchObject({ code: "ErrQuota", message: expect.stringContaining("kvraft du") });
  await prints(["du", "--depth", "2"], /PREFIX\n.*MiB.* uploads\/\n.* uploads\/videos\/\n/);
  await page?.getByRole("button", { name: "Measure again" }).click();
  for (const name of ["uploads/", "videos/"])
    await page?.locator(".treemap a:first-child", { hasText: name }).click();
  await page?.locator(".treemap [data-kind=key]").first().click();
  await page?.waitForURL(/#keys\?key=uploads%2Fvideos%2F\d+$/);
});

test.skipIf(chromiumPath === null)(
  "the page Activity is accessible in both themes, and fits a narrow screen",
  async () => {
    const { SCREENSHOTS } = process.env;
    await page.goto(`${urls[0]}/#activity`);
    await page.waitForSelector("main:has(.treemap a) [data-column=Duration]");
    for (const [colorScheme, width] of [
      ["light", 1200],
      ["dark", 800],
      ["light", 360],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 720 });
      expect(await flawsOf(page)).toEqual([]);
      if (SCREENSHOTS)
        await page.screenshot({ path: `${SCREENSHOTS}/${colorScheme}-${width}.png`, fullPage: true });
    }
    expect(pageErrors).toEqual([]);
  },
);

test.skipIf(chromiumPath === null)(
  "a user who is no administrator sees only the space of its own keys",
  async () => {
    await client.roles.add("shop");
    await client.roles.grant("shop", "read", { prefix: "orders/" });
    for (const [user, role] of [
      ["root", "admin"],
      ["ann", "shop"],
    ]) {
      await client.users.add(user, "a long password");
      await client.users.grant(user, role);
    }
    await client.auth.enable();
    await page.reload();
    await fillLogin(page, "ann", "a long password");
    await page.keyboard.press("Enter");
    await page.getByText("Only administrators see").waitFor();
    await page.waitForSelector(".treemap b");
    expect(await page.locator(".treemap b").allTextContents()).toEqual(["orders/"]);
    expect(await page.textContent("main")).not.toMatch(/uploads|config\//);
  },
);
