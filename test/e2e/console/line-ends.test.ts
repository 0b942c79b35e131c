import { describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import { seeds } from "../../support/seed.ts";
import { chromiumPath } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";

// Goal: the mouse and the keyboard edit a value with CRLF as they edit one with LF.

/** Returns a point in a line, or behind its end. */
async function pointOf(page: Page, line: number, offset: number): Promise<[number, number]> {
  const lines = page.locator(".cm-line");
  const { x, y } = (await lines.nth(line % (await lines.count())).boundingBox())!;
  return [x + offset, y + 8];
}

async function editAtRandom(page: Page, prng: Prng): Promise<void> {
  const point = () => pointOf(page, prng.int(0, 5), prng.pick([8, 30, 55, 300, 300]));
  const kind = prng.pick(["click", "click", "drag", "double click", "keys"]);
  // Without a selection, no drag moves text. The count of the clicks is explicit, so that it does not depend on their pace.
  await page.keyboard.press("Control+Home");
  if (kind === "keys")
    for (let left = 4; left > 0; left--)
      await page.keyboard.press(
        prng.pick(["End", "ArrowDown", "ArrowRight", "Shift+End", "Shift+ArrowRight"]),
      );
  else if (kind === "drag") {
    await page.mouse.move(...(await point()));
    await page.mouse.down();
    await page.mouse.move(...(await point()));
    await page.mouse.up();
  } else await page.mouse.click(...(await point()), { clickCount: kind === "click" ? 1 : 2 });
  await page.keyboard.press(prng.pick(["Backspace", "Delete", "Enter", "x", "x"]));
}

describe.skipIf(chromiumPath === null)("line ends in the editor", () => {
  const site = new OpenConsole();

  test.each([
    ["CRLF", "host=db1\r\nport=5432\r\n"],
    ["mixed line ends", "host=db1\r\nport=5432\n"],
  ])("with %s, a click behind a line and a drag to there stay in that line", async (_, stored) => {
    await using tab = await site.edit("clicked", stored);
    const { mouse, keyboard } = tab.page;
    await mouse.click(...(await pointOf(tab.page, 0, 300)));
    await keyboard.press("Backspace");
    await keyboard.type("2");
    await mouse.move(...(await pointOf(tab.page, 0, 1)));
    await mouse.down();
    await mouse.move(...(await pointOf(tab.page, 0, 300)));
    await mouse.up();
    expect(await tab.page.locator(".cm-line").first().textContent()).toStartWith("host=db2");
    await keyboard.type("x");
    await tab.save();
    expect(await site.textOf("clicked")).toBe(stored.replace("host=db1", "x"));
  });

  test("Enter inserts CRLF also after the whole text was replaced", async () => {
    await using tab = await site.edit("replaced", "a\r\nb");
    for (const key of ["Control+a", "x", "Enter", "y"]) await tab.page.keyboard.press(key);
    await tab.save();
    expect(await site.textOf("replaced")).toBe("x\r\ny");
  });

  test("after random edits, a value with CRLF ends as its twin with LF does", async () => {
    await using tab = await site.open("#keys");
    for (const seed of seeds(repetitions(3, 100))) {
      const results = [];
      for (const lineEnd of ["\n", "\r\n"]) {
        const key = `twin-${seed}-${lineEnd.length}`;
        await site.client.put(key, ["host=db1", "", "port 5432", "user=a b", ""].join(lineEnd));
        await tab.go(`#keys?key=${key}`);
        await tab.see(key, "[aria-label=Key] h2");
        await tab.edit();
        const prng = new Prng(seed);
        for (let step = 0; step < 10; step++) await editAtRandom(tab.page, prng);
        await tab.save();
        results.push(await site.textOf(key));
      }
      expect(results[1], `SEED=${seed}`).toBe(results[0].replaceAll("\n", "\r\n"));
    }
  }, 1_800_000);
});
