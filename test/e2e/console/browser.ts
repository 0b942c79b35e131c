import axe from "axe-core";
import { type Browser, chromium, type Page } from "playwright-core";

/** Null on a machine without Chromium. KVRAFT_CHROMIUM names a browser that is not in the PATH. */
export const chromiumPath = process.env["KVRAFT_CHROMIUM"] ?? Bun.which("chromium");

/** The token of each `kvraft console` whose link a new page counts as having opened, by origin. */
export const followedLinks: Record<string, string> = {};

export async function launchBrowser(): Promise<Browser> {
  const browser = await chromium.launch({
    executablePath: chromiumPath!,
    args: ["--disable-gpu", "--disable-quic"],
  });
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async (options) => {
    const context = await newContext(options);
    for (const [origin, token] of Object.entries(followedLinks))
      await context.addInitScript(
        `origin === "${origin}" && localStorage.setItem("kvraft-token", "${token}")`,
      );
    return context;
  };
  return browser;
}

/** Returns what axe finds on the page, and whether the page is wider than its window. */
export async function flawsOf(page: Page): Promise<string[]> {
  if (await page.evaluate("window.axe === undefined")) await page.evaluate(axe.source);
  const violations = await page.evaluate<axe.Result[]>(
    `axe.run({ resultTypes: ["violations"], preload: false }).then((all) => all.violations)`,
  );
  const isTooWide = await page.evaluate("document.documentElement.scrollWidth > innerWidth");
  const flaws = violations.flatMap(({ id, nodes }) =>
    nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`),
  );
  return isTooWide ? [...flaws, "the page is too wide"] : flaws;
}

/** Preact runs the effects of a component after the next frame. */
export const awaitEffects = (page: Page): Promise<void> =>
  page.evaluate("new Promise((done) => requestAnimationFrame(() => setTimeout(done)))");

export async function fillLogin(page: Page, user: string, password: string): Promise<void> {
  await page.getByLabel("User", { exact: true }).fill(user);
  // The form focuses its first field in an effect, and that field would get a password that is typed at that moment.
  await awaitEffects(page);
  await page.getByLabel("Password", { exact: true }).fill(password);
}
