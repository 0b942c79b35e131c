import { describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import { seeds } from "../../support/seed.ts";
import { until } from "../../support/wait.ts";
import { chromiumPath } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";

// Goal: the editor changes only what the user types, and loses no draft.

const bom = "\ufeff";

async function press(page: Page, ...keys: string[]): Promise<void> {
  for (const key of keys) await page.keyboard.press(key);
}

async function paste(page: Page, text: string): Promise<void> {
  await page.context().grantPermissions(["clipboard-write"]);
  await page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(text)})`);
  await press(page, "Control+v");
}

/** Holds back the next put of the page until the returned function is called. */
async function holdPut(page: Page): Promise<() => void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  await page.route("**/v1/kv/*", async (route) => {
    if (route.request().method() === "PUT") await promise;
    await route.continue();
  });
  await Promise.all([page.waitForRequest((sent) => sent.method() === "PUT"), press(page, "Control+Enter")]);
  return resolve;
}

describe.skipIf(chromiumPath === null)("the editor of the console", () => {
  const site = new OpenConsole();

  test.each([
    ["a byte order mark", `${bom}host=a\n`, ["Home", "x", "Enter"], `${bom}x\nhost=a\n`],
    ["the mark of a replaced line", `${bom}a\nb`, ["End", "Shift+Home", "x"], `${bom}x\nb`],
    ["tabs", "a:\n\tb\n", ["ArrowDown", "End", "Enter", "c"], "a:\n\tb\nc\n"],
    ["leading spaces", "   a", ["Enter"], "\n   a"],
    ["the other spaces", "    a", ["End", "ArrowLeft", "Backspace"], "   a"],
    ["the indentation of JSON", "[\n\t1\n\t\t]", ["Control+End", "Backspace", "]"], "[\n\t1\n\t\t]"],
    ["CRLF", "a\r\nb", ["End", "x", "Enter", "y", "Control+End", "Enter"], "ax\r\ny\r\nb\r\n"],
    ["mixed line ends", "a\nb\r\nc\r\n", ["ArrowDown", "End", "Delete", "Home", "x"], "a\nxbc\r\n"],
  ])("typing keeps %s", async (_, stored, keys, wanted) => {
    await using tab = await site.edit("typed", stored);
    await press(tab.page, ...keys);
    await tab.save();
    expect(await site.textOf("typed")).toBe(wanted);
  });

  test("pasted text keeps its line ends, and opens as text again", async () => {
    const text = "a\r\nb\nc\r\n";
    await using tab = await site.edit("pasted", "");
    await paste(tab.page, text);
    await tab.save();
    expect(await site.textOf("pasted")).toBe(text);
    await tab.see("Text", "[aria-label=View] [aria-pressed=true]");
    await tab.edit();
    expect(await tab.textsOf("dialog [aria-pressed=true]")).toEqual(["Text"]);
  });

  test("typing at random places of random texts changes only the typed characters", async () => {
    // Each of these is one step of the cursor.
    const plain = [...'ab1:-#,"{}[]  \té漢😀\u00a0\u2028\u200b\uffff'];
    const starts = ["", "", '{\n\t"a": [\n    1\n  ]\n}', "a:\n  - b\n  - c: d\n"];
    await site.client.put("random", "");
    await using tab = await site.open("#keys?key=random");
    const { page } = tab;
    for (const seed of seeds(repetitions(12, 300))) {
      const prng = new Prng(seed);
      const lineEnds = prng.pick([["\n"], ["\r\n"], ["\n", "\r\n"]]);
      const mark = prng.chance(1, 3) ? bom : "";
      const start = prng.pick(starts);
      const random = () => (prng.chance(1, 4) ? "\n" : prng.pick(plain));
      const units = (start ? [...start] : Array.from({ length: prng.int(0, 25) }, random)).map((unit) =>
        unit === "\n" ? prng.pick(lineEnds) : unit,
      );
      const revision = await site.client.put("random", mark + units.join(""));
      await tab.click("Reload");
      await tab.see(`Modifiedrevision ${revision}`, ".facts");
      await tab.edit();
      let at = 0;
      for (let step = 0; step < 12; step++) {
        for (const to = prng.int(0, units.length); at !== to; at += Math.sign(to - at))
          await press(page, to > at ? "ArrowRight" : "ArrowLeft");
        const key = prng.pick(["Enter", "Enter", "Backspace", "Delete", "", "", ""]);
        const typed = prng.pick([..."x }]:-é😀"]);
        if (key === "Backspace" && at === 0) continue;
        await (key ? press(page, key) : page.keyboard.type(typed));
        if (key === "Backspace") units.splice(--at, 1);
        else if (key === "Delete") units.splice(at, 1);
        else {
          const isLineEnd = (unit: string) => unit.endsWith("\n");
          const lineEnd = units.slice(at).find(isLineEnd) ?? units.findLast(isLineEnd) ?? "\n";
          units.splice(at++, 0, key ? lineEnd : typed);
        }
      }
      await press(page, "Control+Enter");
      await until("the editor closes", async () => {
        if (await tab.button("Save anyway").isVisible()) await press(page, "Control+Enter");
        return (await page.locator("dialog").count()) === 0;
      });
      expect(await site.textOf("random"), `SEED=${seed}`).toBe(mark + units.join(""));
    }
  }, 1_800_000);

  test("JSON with a byte order mark is checked, and keeps the mark when it is formatted", async () => {
    await using tab = await site.edit("marked", `${bom}{"a":1}`);
    await press(tab.page, "End", "ArrowLeft", ",", "Control+Enter");
    await tab.see("is valid JSON, and yours is not", "dialog");
    await press(tab.page, "Backspace");
    await tab.click("Format JSON");
    await tab.save();
    expect(await site.textOf("marked")).toBe(`${bom}{\n  "a": 1\n}`);
  });

  test.each(["#cluster", "#keys?key=other"])("Back to %s keeps a changed draft", async (earlier) => {
    await site.client.put("back", "");
    await using tab = await site.open(earlier);
    await tab.go("#keys?key=back");
    await tab.see("back", "[aria-label=Key] h2");
    await tab.edit();
    await tab.page.keyboard.type("kept");
    await tab.page.goBack();
    await tab.see(earlier === "#cluster" ? "Members" : "other", ".card h2");
    await press(tab.page, "Escape", "Escape");
    await tab.see("Edit back", "dialog");
    await tab.save();
    expect(await site.textOf("back")).toBe("kept");
  });

  test("a reload asks first, but only while a field has a change", async () => {
    await using tab = await site.edit("reloaded", "old");
    const questions: string[] = [];
    tab.page.on("dialog", (dialog) => void dialog.dismiss().then(() => questions.push(dialog.type())));
    await tab.page.reload();
    await tab.edit();
    await tab.page.fill("[name=ttl]", "1h");
    await tab.page.evaluate("setTimeout(() => location.reload()); 0");
    await until("the question", () => questions.length > 0);
    await tab.save();
    await tab.page.reload();
    expect(questions).toEqual(["beforeunload"]);
    expect((await site.client.getRecord("reloaded"))!.expires).toBeDefined();
  });

  test.each(["succeeds", "meets a conflict"])(
    "a slow save that %s leaves the next edit alone",
    async (end) => {
      await site.client.put("second", "");
      await using tab = await site.edit("first", "");
      await tab.page.keyboard.type("1");
      const release = await holdPut(tab.page);
      await tab.click("Cancel");
      await tab.go("#keys?key=second");
      await tab.see("second", "[aria-label=Key] h2");
      await tab.edit();
      await tab.page.keyboard.type("2");
      if (end !== "succeeds") await site.client.put("first", "theirs");
      release();
      if (end !== "succeeds") await tab.see(/Edit first: The key has changed/, "[role=alert]");
      else await tab.page.waitForResponse((answer) => answer.request().method() === "PUT");
      await tab.page.waitForResponse("**/v1/figures");
      await tab.page.keyboard.type("3");
      await tab.save();
      expect(await site.textOf("second")).toBe("23");
    },
  );

  test("what the user types during a slow save stays in the editor", async () => {
    await using tab = await site.edit("slow", "");
    await tab.page.keyboard.type("1");
    const release = await holdPut(tab.page);
    await tab.page.keyboard.type("2");
    release();
    await tab.see("is not saved yet", "dialog");
    await tab.page.waitForSelector("[type=submit]:not([aria-busy])");
    expect(await site.textOf("slow")).toBe("1");
    await tab.save();
    expect(await site.textOf("slow")).toBe("12");
  });
});
