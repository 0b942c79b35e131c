import { describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import { seeds } from "../../support/seed.ts";
import { until } from "../../support/wait.ts";
import { chromiumPath } from "./browser.ts";
import { OpenConsole } from "./open-console.ts";
import type { TeamTab } from "./team-tab.ts";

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

/** Drops a file behind the end of the first line. */
async function drop(page: Page, bytes: Uint8Array): Promise<void> {
  const { x, y, width } = (await page.locator(".cm-line").first().boundingBox())!;
  const dataTransfer = await page.evaluateHandle(`{
    const transfer = new DataTransfer();
    transfer.items.add(new File([Uint8Array.of(${bytes.join()})], "dropped.txt"));
    transfer;
  }`);
  await page.dispatchEvent(".cm-content", "drop", { dataTransfer, clientX: x + width - 5, clientY: y + 5 });
}

/** Makes each input take as long as on a slow computer. CodeMirror guesses differently after 50 ms. */
async function slowDown(page: Page): Promise<void> {
  await page.evaluate(`addEventListener("beforeinput", () => {
    for (const endMs = performance.now() + 60; performance.now() < endMs; );
  })`);
}

/** Holds back the next put of the page until the returned function is called. */
async function holdPut(tab: TeamTab): Promise<() => void> {
  const { page } = tab;
  const { promise, resolve } = Promise.withResolvers<void>();
  await tab.route("**/v1/kv/*", async (route) => {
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
    ["the mark of the only line", `${bom}aa`, ["Control+a", "x"], `${bom}x`],
    ["the mark of a moved line", `${bom}a\nb\nc`, ["Control+x", "ArrowDown", "Control+v"], `${bom}b\na\nc`],
    [
      "the mark before a pasted line",
      `${bom}a\nb`,
      ["ArrowDown", "Control+c", "ArrowUp", "Control+v"],
      `${bom}b\na\nb`,
    ],
    ["the mark before deleted spaces", `${bom}  c`, ["End", "ArrowLeft", "Control+Backspace"], `${bom}c`],
    ["no mark in an emptied value", `${bom}a`, ["Control+a", "Delete"], ""],
    ["CRLF behind deleted spaces", "a  \r\nb", ["ArrowRight", "Control+Delete", "x"], "ax\r\nb"],
    [
      "no CR of a line pasted over a selection",
      "a\r\nbc",
      ["Control+c", "ArrowDown", "Shift+ArrowRight", "Control+v"],
      "a\r\nac",
    ],
    ["CRLF for a copy of the last line", "a\r\nb", ["ArrowDown", "Control+c", "Control+v"], "a\r\nb\r\nb"],
  ])("typing keeps %s", async (_, stored, keys, wanted) => {
    await using tab = await site.edit("typed", stored);
    await press(tab.page, ...keys);
    await tab.save();
    expect(await site.textOf("typed")).toBe(wanted);
  });

  test("a new key has the typed name, and Enter there moves to its value", async () => {
    await using tab = await site.open("#keys");
    await tab.click("New key");
    await tab.page.fill("[name=key]", "C:\\tools\\x64\\\\bin");
    await press(tab.page, "Enter", "v");
    await tab.save();
    expect(await site.client.get("C:\\tools\\x64\\\\bin")).toBe("v");
  });

  test.each(["Keep the lease", "No lease"])("a conflict asks about a new lease: %s", async (choice) => {
    await using tab = await site.edit("leased", "");
    const lease = await site.client.leases.grant({ ttlMs: 600_000 });
    await site.client.put("leased", "theirs", { lease });
    await press(tab.page, "x", "Control+Enter");
    await tab.click("Overwrite");
    await tab.see("Choose whether", "dialog");
    await tab.check("new-lease");
    for (const name of [choice, "Overwrite"]) await tab.click(name);
    await tab.page.waitForSelector("dialog", { state: "detached" });
    const record = await site.client.getRecord("leased");
    expect([record.valueText, Boolean(record.lease)]).toEqual(["x", choice !== "No lease"]);
  });

  test("a conflict shows a shorter TTL", async () => {
    await site.client.put("shortened", "", { ttlMs: 9_000_000 });
    await using tab = await site.open("#keys?key=shortened");
    await tab.edit();
    await site.client.put("shortened", "", { ttlMs: 600_000 });
    await tab.click("Save");
    await tab.see("TTL has changed", "dialog");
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

  test.each(["a key", "an input method"])(
    "%s replaces a selection on a slow computer, and stores no mark",
    async (way) => {
      await using tab = await site.edit("selected", "aa\r\nbb\u200bb\r\ncc");
      await slowDown(tab.page);
      await press(tab.page, "ArrowRight", ...Array(3).fill("Shift+ArrowRight"));
      if (way === "a key") await press(tab.page, "x");
      else {
        const session = await tab.page.context().newCDPSession(tab.page);
        await session.send("Input.imeSetComposition", { text: "k", selectionStart: 1, selectionEnd: 1 });
        await session.send("Input.insertText", { text: "x" });
      }
      await tab.click("Save");
      await tab.page.waitForSelector("dialog", { state: "detached" });
      expect(await site.textOf("selected")).toBe("axb\u200bb\r\ncc");
    },
  );

  test.each([
    ["", `${bom}ä\r\nb\n`, `${bom}ä\r\nb\n`],
    ["a\r\nb", "x", "ax\r\nb"],
  ])("a file that is dropped into %j keeps its bytes, or is refused", async (stored, file, wanted) => {
    await using tab = await site.edit("dropped", stored);
    await drop(tab.page, Buffer.from("pw=ä", "latin1"));
    await tab.see("dropped.txt is not plain text", "dialog [role=alert]");
    await drop(tab.page, Buffer.from(file));
    await tab.page.getByRole("alert").waitFor({ state: "detached" });
    await tab.save();
    expect(await site.textOf("dropped")).toBe(wanted);
  });

  test.each(["fast", "slow"])(
    "typing at random places of random texts on a %s computer changes only the typed characters",
    async (speed) => {
      // Each of these is one step of the cursor.
      const plain = [...'ab1:-#,"{}[]  \té漢😀\u00a0\u2028\u200b\uffff'];
      const starts = ["", "", '{\n\t"a": [\n    1\n  ]\n}', "a:\n  - b\n  - c: d\n"];
      await site.client.put("random", "");
      await using tab = await site.open("#keys?key=random");
      const { page } = tab;
      if (speed === "slow") await slowDown(page);
      for (const seed of seeds(repetitions(12, 300))) {
        const prng = new Prng(seed);
        const lineEnds = prng.pick([["\n"], ["\r\n"], ["\n", "\r\n"]]);
        const mark = prng.chance(1, 3) ? bom : "";
        const start = prng.pick(starts);
        const random = () => (prng.chance(1, 4) ? "\n" : prng.pick(plain));
        const units = (start ? [...start] : Array.from({ length: prng.int(0, 25) }, random)).map((unit) =>
          unit === "\n" ? prng.pick(lineEnds) : unit,
        );
        const isCrlf = units.includes("\r\n") && !units.includes("\n");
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
          const selected = prng.chance(1, 3) ? prng.int(0, Math.min(8, units.length - at)) : 0;
          if (key === "Backspace" && at + selected === 0) continue;
          await press(page, ...Array(selected).fill("Shift+ArrowRight"));
          await (key ? press(page, key) : page.keyboard.type(typed));
          if (key === "Backspace" && selected === 0) units.splice(--at, 1);
          else if (key === "Backspace" || key === "Delete") units.splice(at, selected || 1);
          else {
            const isLineEnd = (unit: string) => unit.endsWith("\n");
            const lineEnd =
              units.slice(at).find(isLineEnd) ?? units.findLast(isLineEnd) ?? (isCrlf ? "\r\n" : "\n");
            units.splice(at++, selected, key ? lineEnd : typed);
          }
        }
        await press(page, "Control+Enter");
        await until("the editor closes", async () => {
          if (await tab.button("Save anyway").isVisible()) await press(page, "Control+Enter");
          return (await page.locator("dialog").count()) === 0;
        });
        expect(await site.textOf("random"), `SEED=${seed}`).toBe(mark + units.join(""));
      }
    },
    1_800_000,
  );

  test("JSON with a byte order mark is checked, and keeps the mark and the last line end when it is formatted", async () => {
    await using tab = await site.edit("marked", `${bom}{"a":1}\n`);
    await press(tab.page, "End", "ArrowLeft", ",", "Control+Enter");
    await tab.see("is valid JSON, and yours is not", "dialog");
    await press(tab.page, "Backspace");
    await tab.click("Format JSON");
    await tab.save();
    expect(await site.textOf("marked")).toBe(`${bom}{\n  "a": 1\n}\n`);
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
      const release = await holdPut(tab);
      await tab.click("Cancel");
      await tab.go("#keys?key=second");
      await tab.see("second", "[aria-label=Key] h2");
      await tab.edit();
      await tab.page.keyboard.type("2");
      if (end !== "succeeds") await site.client.put("first", "theirs");
      release();
      if (end !== "succeeds") await tab.see(/Edit first: The key has changed/, "[role=alert]");
      else await tab.see(/Edit first: .* has been saved/, "[role=alert]");
      await tab.page.waitForResponse("**/v1/figures");
      await tab.page.keyboard.type("3");
      await tab.save();
      expect(await site.textOf("second")).toBe("23");
    },
  );

  test("what the user types during a slow save stays in the editor", async () => {
    await using tab = await site.edit("slow", "");
    await tab.page.keyboard.type("1");
    const release = await holdPut(tab);
    await tab.page.keyboard.type("2");
    release();
    await tab.see("is not saved yet", "dialog");
    await tab.page.waitForSelector("[type=submit]:not([aria-busy])");
    expect(await site.textOf("slow")).toBe("1");
    await tab.save();
    expect(await site.textOf("slow")).toBe("12");
  });
});
