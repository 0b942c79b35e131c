import { open, readdir, stat } from "node:fs/promises";

/** Fills `entries` with the next entries of a directory, and returns their length: 0 at the end, and -1 after an error. */
type ReadEntries = (descriptor: number, entries: Buffer) => number;

/** A directory file of this size has some thousand names. */
const largeBytes = 128 * 1024;
/** The offsets of `d_reclen` and `d_name` in a `struct linux_dirent64`. */
const [lengthAt, nameAt] = [16, 19];

let readEntries: ReadEntries | null | undefined;

/**
 * Yields the names in a directory, some at a time and in no order. Even `opendir` of the runtime reads all names at once,
 * which takes 300 bytes for each. So a large directory is read with getdents64(2), where the system has it.
 */
export async function* namesOfDirectory(directory: string): AsyncGenerator<string[], undefined> {
  const isLarge = (await stat(directory)).size > largeBytes;
  if (isLarge && readEntries === undefined) readEntries = loadReadEntries();
  if (!isLarge || !readEntries) return void (yield await readdir(directory));
  await using handle = await open(directory);
  const entries = Buffer.alloc(256 * 1024);
  for (let end = readEntries(handle.fd, entries); end !== 0; end = readEntries(handle.fd, entries)) {
    if (end < 0) throw new Error("the system cannot read its entries");
    const names: string[] = [];
    for (let at = 0; at < end; at += entries.readUInt16LE(at + lengthAt))
      names.push(entries.toString("utf8", at + nameAt, entries.indexOf(0, at + nameAt)));
    yield names.filter((name) => name !== "." && name !== "..");
    // The runtime would let the garbage of many batches pile up.
    Bun.gc(false);
    await new Promise(setImmediate);
  }
}

function loadReadEntries(): ReadEntries | null {
  if (process.platform !== "linux") return null;
  try {
    const { dlopen } = require("bun:ffi") as typeof import("bun:ffi");
    const { getdents64 } = dlopen("libc.so.6", {
      getdents64: { args: ["i32", "ptr", "u64"], returns: "i32" },
    }).symbols;
    return (descriptor, entries) => getdents64(descriptor, entries, entries.length);
  } catch {
    // Without glibc 2.30, getdents64(2) cannot be loaded.
    return null;
  }
}
