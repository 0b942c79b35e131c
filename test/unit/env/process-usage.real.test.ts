import { expect, test } from "bun:test";
import { statfsSync } from "node:fs";
import { anonymousBytes, freeBytesOf, helperBytes } from "../../../src/env/process-usage.ts";

test("free space is counted in fragments, not in the large blocks that virtiofs reports", () => {
  expect(statfsSync(".")).toHaveProperty("frsize");
  expect(freeBytesOf({ bavail: 10, bsize: 1024 * 1024, frsize: 4096 })).toBe(40_960);
  expect(freeBytesOf({ bavail: 10, bsize: 4096, frsize: 0 })).toBe(40_960);
});

test("the memory of a child process counts as used", async () => {
  const bytes = 200 * 2 ** 20;
  const program = `globalThis.held = Buffer.alloc(${bytes}, 1); console.log("filled"); await Bun.stdin.text();`;
  await using child = Bun.spawn([process.execPath, "-e", program], { stdin: "pipe" });
  await child.stdout.getReader().read();
  expect(helperBytes()).toBeGreaterThan(bytes);
  const own = 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(await Bun.file("/proc/self/status").text())![1]);
  expect(anonymousBytes() - own).toBeGreaterThan(bytes / 2);
});
