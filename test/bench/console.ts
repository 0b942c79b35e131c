/**
 * Measures how long each page of the console takes from the start of the navigation until it shows its data. Each page
 * loads in turns with an empty and with a filled cache. The first load of all competes with the opening of the window.
 * So each page also loads in several new windows that have finished opening. These have no cache, no font and no connection.
 * With SCREENSHOTS=directory, also saves a picture of each page under load; with ROUNDS=0, only that.
 *
 * @benchmark How fast the pages of the web console load in Chromium: ROUNDS=11, SCREENSHOTS=directory
 */
import { chromiumPath, launchBrowser } from "../e2e/console/browser.ts";
import { consolePages, startExampleCluster } from "../e2e/console/example-cluster.ts";
import { cleanUp } from "../support/processes/processes.ts";

const { ROUNDS = "11", SCREENSHOTS } = process.env;
if (chromiumPath === null)
  throw new Error("Cannot measure the console: install chromium, or set KVRAFT_CHROMIUM");
const { client, urls } = await startExampleCluster();
const browser = await launchBrowser();

const newWindowCount = 5;
/** Chromium uses the processors for about this long after it has opened a window. */
const openingMs = 1_500;

async function openWindow(url: string, selector: string) {
  const page = await browser.newPage();
  // The timer runs after the frame that shows the element.
  await page.addInitScript(`window.shown = new Promise(function look(done) {
    requestAnimationFrame(() => document.querySelector("${selector}") ? setTimeout(() => done(performance.now())) : look(done));
  })`);
  const load = async () => {
    await page.goto("about:blank");
    await page.goto(url);
    return Math.round(await page.evaluate<number>("shown"));
  };
  return { page, load };
}

async function measure(name: string, url: string, selector: string): Promise<void> {
  if (ROUNDS === "0") return;
  const { page, load } = await openWindow(url, selector);
  const session = await page.context().newCDPSession(page);
  const [empty, filled, fresh]: [number[], number[], number[]] = [[], [], []];
  for (let round = 0; round < Number(ROUNDS); round++) {
    await session.send("Network.clearBrowserCache");
    empty.push(await load());
    filled.push(await load());
  }
  await page.close();
  for (let round = 0; round < newWindowCount; round++) {
    const window = await openWindow(url, selector);
    await Bun.sleep(openingMs);
    fresh.push(await window.load());
    await window.page.close();
  }
  const median = (times: number[]) => times.toSorted((a, b) => a - b)[times.length >> 1];
  const medians = `${median(empty)} ms with an empty cache, ${median(filled)} ms with a filled one`;
  console.log(
    `${name.padEnd(8)} median ${medians}, ${median(fresh)} ms in a new window; the first load ${empty[0]} ms`,
  );
}

async function takePictures(): Promise<void> {
  await client.roles.add("shop");
  for (const [user, role] of [
    ["root", "admin"],
    ["checkout", "shop"],
  ] as const) {
    await client.users.add(user, null);
    await client.users.grant(user, role);
  }
  const sizes = { catalog: 900, images: 620, sessions: 340, carts: 210, reviews: 120, jobs: 60 };
  for (const [name, kib] of Object.entries(sizes))
    for (let at = 0; at < 20; at++)
      await client.put(`${name}/${at % (name === "sessions" ? 5 : 18)}`, "v".repeat(kib * 200));
  const page = await browser.newPage();
  for (const [name, [hash, selector]] of Object.entries(consolePages)) {
    await page.goto(urls[0] + hash);
    await page.waitForSelector(selector);
    for (
      const end = Date.now() + ({ cluster: 60_000, activity: 120_000 }[name] ?? 300);
      Date.now() < end;
      await Bun.sleep(200)
    ) {
      const keys = Array.from(
        { length: 12 + 6 * Math.sin(Date.now() / 4000) },
        (_, at) => `orders/${1000 + at}`,
      );
      const floodCount = name === "activity" && end - Date.now() < 45_000 ? 45 : 3;
      keys.push("config/search", ...Array.from({ length: floodCount }, (_, at) => `carts/${100 + at}`));
      await Promise.all(
        keys.map((key, at) => (at % 3 ? client.get(key) : client.put(key, '{"state":"paid"}'))),
      );
    }
    for (const [colorScheme, width] of [
      ["light", 1200],
      ["dark", 1200],
      ["light", 360],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 720 });
      await page.screenshot({ path: `${SCREENSHOTS}/${name}-${colorScheme}-${width}.png`, fullPage: true });
    }
  }
}

try {
  // A page with one line of text shows how much of each time is the browser's own.
  using bare = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => new Response("<p>text</p>", { headers: { "Content-Type": "text/html" } }),
  });
  await measure("(text)", bare.url.href, "p");
  for (const [name, [hash, selector]] of Object.entries(consolePages))
    await measure(name, urls[0] + hash, selector);
  if (SCREENSHOTS) await takePictures();
} finally {
  await browser.close();
  await client.close();
  await cleanUp();
}
process.exit();
