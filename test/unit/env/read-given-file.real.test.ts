import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readGivenFile } from "../../../src/env/disk/read-given-file.ts";

const root = mkdtempSync(join(tmpdir(), "kvraft-given-"));
afterAll(() => rmSync(root, { recursive: true }));
const file = join(root, "file");
writeFileSync(file, "content");

test("an ordinary file is read up to the limit, also through a link", () => {
  symlinkSync(file, join(root, "link"));
  for (const path of [file, join(root, "link")])
    expect(Buffer.from(readGivenFile(path, 7)!).toString()).toBe("content");
  expect(() => readGivenFile(file, 6)).toThrow(/"\S+file": it is longer than 6 bytes, the most that is read/);
  writeFileSync(join(root, "empty"), "");
  expect(readGivenFile(join(root, "empty"), 7)).toHaveLength(0);
});

test("a missing file gives undefined, and so does a path below a file", () => {
  for (const path of [join(root, "none"), join(file, "below"), ""])
    expect(readGivenFile(path, 7)).toBeUndefined();
});

test("a named pipe, a directory, an endless device and a circle of links are refused at once", () => {
  const pipe = join(root, "pipe");
  expect(Bun.spawnSync(["mkfifo", pipe]).exitCode).toBe(0);
  mkdirSync(join(root, "directory"));
  symlinkSync(join(root, "circle"), join(root, "circle"));
  for (const [path, why] of [
    [pipe, "it is a named pipe, not an ordinary file"],
    [join(root, "directory"), "it is a directory, not an ordinary file"],
    ["/dev/zero", "it is a device, not an ordinary file"],
    [join(root, "circle"), "ELOOP"],
  ] as const)
    expect(() => readGivenFile(path, 7)).toThrow(why);
});

test("a huge file is refused without taking memory", () => {
  const huge = join(root, "huge");
  writeFileSync(huge, "");
  truncateSync(huge, 50 * 1024 ** 3);
  expect(() => readGivenFile(huge, 1024)).toThrow("longer than 1024 bytes");
});
