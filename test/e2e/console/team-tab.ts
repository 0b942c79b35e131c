import { expect } from "bun:test";
import type { Browser, Locator, Page } from "playwright-core";
import { fillLogin } from "./browser.ts";

export const password = "a long password";

/** Returns the messages of which a part is outside the window, or outside the visible part of their dialog. */
const hiddenMessages = `[...document.querySelectorAll(".note, [role=alert], [role=status]")].filter((message) => {
  const box = message.getBoundingClientRect();
  const frame = message.closest("dialog")?.getBoundingClientRect() ?? new DOMRect(0, 0, innerWidth, innerHeight);
  return box.top < Math.max(0, frame.top) || box.bottom > Math.min(innerHeight, frame.bottom) || box.right > innerWidth;
}).map((message) => message.textContent)`;

/** A tab of 1280 by 720 pixels in a browser profile of its own. It records refused requests and uncaught errors. */
export class TeamTab {
  readonly page: Page;
  readonly refusals: string[] = [];
  readonly #errors: string[] = [];
  readonly #url: string;

  static async open(browser: Browser, url: string, user: string, hash = "#keys"): Promise<TeamTab> {
    const tab = new TeamTab(await browser.newPage({ viewport: { width: 1280, height: 720 } }), url);
    await tab.go(hash);
    await tab.logIn(user);
    return tab;
  }

  /** For a cluster without authentication. */
  static async openAsAnybody(browser: Browser, url: string, hash: string): Promise<TeamTab> {
    const tab = new TeamTab(await browser.newPage({ viewport: { width: 1280, height: 720 } }), url);
    await tab.go(hash);
    return tab;
  }

  private constructor(page: Page, url: string) {
    this.page = page;
    this.#url = url;
    page.on("pageerror", (error) => this.#errors.push(`${error.stack}`));
    page.on("response", (response) => {
      if (response.status() === 401 || response.status() === 403) this.refusals.push(response.url());
    });
  }

  async go(hash: string): Promise<void> {
    await this.page.goto(`${this.#url}/${hash}`);
  }

  async logIn(user: string): Promise<void> {
    await fillLogin(this.page, user, password);
    await this.click("Log in");
    await this.see(`Log out ${user}`, "header").catch(async (cause) => {
      throw new Error(`${user} is not logged in:\n${await this.page.locator("body").ariaSnapshot()}`, {
        cause,
      });
    });
  }

  button(name: string): Locator {
    return this.page.getByRole("button", { name, exact: true }).last();
  }

  click(name: string): Promise<void> {
    return this.button(name).click();
  }

  /** Opens the editor of the shown key, and waits until it has the focus. */
  async edit(): Promise<void> {
    await this.click("Edit");
    await this.page.waitForSelector(".cm-focused");
  }

  async save(): Promise<void> {
    await this.page.keyboard.press("Control+Enter");
    await this.page.waitForSelector("dialog", { state: "detached" });
  }

  /** Like `page.route`, after which Chromium can still let a request pass. So this waits until it intercepts one. */
  async route(...route: Parameters<Page["route"]>): Promise<void> {
    await this.page.route("**/intercepted", (probe) => probe.fulfill({ status: 204 }));
    while ((await this.page.evaluate(`fetch("intercepted").then(({ status }) => status)`)) !== 204);
    await this.page.route(...route);
  }

  see(text: string | RegExp, within = "main"): Promise<void> {
    return this.page.locator(within).filter({ hasText: text }).first().waitFor();
  }

  textsOf(selector: string): Promise<string[]> {
    return this.page.locator(selector).allTextContents();
  }

  /** Checks that all messages are in sight. With SCREENSHOTS=DIRECTORY, saves a light and a dark picture. */
  async check(name: string): Promise<void> {
    expect(await this.page.evaluate(hiddenMessages), name).toEqual([]);
    const directory = process.env["SCREENSHOTS"];
    for (const colorScheme of directory ? (["dark", "light"] as const) : []) {
      await this.page.emulateMedia({ colorScheme });
      await this.page.screenshot({ path: `${directory}/${name}-${colorScheme}.png` });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.page.close();
    expect(this.#errors).toEqual([]);
  }
}
