/** Code that uses the overlay sees its own changes, and the real files do not change. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { OverlayDisk } from "../../../src/env/disk/overlay-disk.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-overlay-"));
afterAll(() => rmSync(directory, { recursive: true }));

test("files are written, renamed and removed in memory only", async () => {
  writeFileSync(join(directory, "a"), "aaa");
  writeFileSync(join(directory, "b"), "bbb");
  const disk = new OverlayDisk(new BunDisk());
  const textOf = (name: string) => {
    const bytes = disk.read(`${directory}/${name}`);
    return bytes === undefined ? undefined : fromUtf8(bytes);
  };
  const a = disk.open(`${directory}/a`, "write");
  a.write(1, toUtf8("XYZ"));
  await new Promise<void>((resolve) => a.writeDurably(6, toUtf8("!"), () => resolve()));
  expect(textOf("a")).toBe("aXYZ\0\0!");
  expect([a.size(), fromUtf8(a.read(2, 100)), a.read(50, 1).length]).toEqual([7, "YZ\0\0!", 0]);
  const c = disk.open(`${directory}/c`, "create");
  c.write(0, toUtf8("c"));
  expect(() => disk.open(`${directory}/c`, "create")).toThrow("exists already");
  expect(disk.list(directory)).toEqual(["a", "b", "c"]);
  disk.rename(`${directory}/c`, `${directory}/b`);
  disk.remove(`${directory}/a`);
  expect(disk.list(directory)).toEqual(["b"]);
  expect([textOf("a"), textOf("b"), disk.exists(`${directory}/a`), disk.exists(`${directory}/b`)]).toEqual([
    undefined,
    "c",
    false,
    true,
  ]);
  expect(() => disk.open(`${directory}/a`, "read")).toThrow("there is no such file");
  // A read returns the changed content, or the content on the disk if nothing was changed.
  expect(fromUtf8(disk.open(`${directory}/b`, "read").read(0, 9))).toBe("c");
  expect(readdirSync(directory).sort()).toEqual(["a", "b"]);
  expect([readFileSync(join(directory, "a"), "utf8"), readFileSync(join(directory, "b"), "utf8")]).toEqual([
    "aaa",
    "bbb",
  ]);
});

test("a lock makes no file, and one whose file exists is real", () => {
  const disk = new OverlayDisk(new BunDisk());
  disk.createFolder(`${directory}/new`);
  disk.lock(`${directory}/new/LOCK`)!.release();
  expect(readdirSync(directory)).not.toContain("new");
  disk.lock(`${directory}/LOCK`)!.release();
  expect(readdirSync(directory)).not.toContain("LOCK");
  const held = new BunDisk().lock(`${directory}/LOCK`)!;
  expect(disk.lock(`${directory}/LOCK`)).toBeUndefined();
  held.release();
});

test("a write does not change bytes that were read before", () => {
  writeFileSync(join(directory, "read"), "old");
  const file = new OverlayDisk(new BunDisk()).open(`${directory}/read`, "write");
  const before = file.read(0, 3);
  file.write(0, toUtf8("new"));
  expect(fromUtf8(before)).toBe("old");
});
