import { afterAll, describe, expect, spyOn, test } from "bun:test";
import { execFileSync, spawn } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import type { DiskFile } from "../../../src/env/disk/disk.ts";
import { KvraftError } from "../../../src/lib/error.ts";

const root = fs.mkdtempSync(join(tmpdir(), "kvraft-disk-"));
const disk = new BunDisk();
const source = join(import.meta.dir, "../../../src/env/disk/bun-disk.ts");

afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

function errorOf(run: () => void): KvraftError {
  try {
    run();
  } catch (error) {
    if (error instanceof KvraftError) return error;
    throw error;
  }
  throw new Error("nothing was thrown");
}

function writeDurably(file: DiskFile, offset: number, bytes: Uint8Array): Promise<Error | undefined> {
  return new Promise((resolve) => {
    let hasReturned = false;
    file.writeDurably(offset, bytes, (error) => {
      resolve(hasReturned ? error : new Error("done ran before writeDurably returned"));
    });
    hasReturned = true;
  });
}

/** Runs code in another process, whose files may have at most this number of blocks of 1024 bytes. */
function runLimited(blocks: number, code: string): string {
  const script = join(root, `limited-${blocks}-${code.length}.ts`);
  fs.writeFileSync(
    script,
    `import { BunDisk } from ${JSON.stringify(source)};\nconst disk = new BunDisk();\n${code}`,
  );
  const shell = `trap '' XFSZ; ulimit -f ${blocks}; exec "$0" "$1"`;
  return execFileSync("bash", ["-c", shell, process.execPath, script], { encoding: "utf8" }).trim();
}

test("bytes that were written at offsets are read back, and a read stops at the end of the file", () => {
  const path = join(root, "a/b/file");
  disk.createFolder(join(root, "a/b"));
  disk.createFolder(join(root, "a/b"));
  const file = disk.open(path, "create");
  file.write(0, Buffer.from("hello"));
  file.write(8, Buffer.from("world"));
  file.sync();
  disk.syncFolder(join(root, "a/b"));
  expect(file.size()).toBe(13);
  expect(Buffer.from(file.read(0, 100)).toString("latin1")).toBe("hello\0\0\0world");
  expect(Buffer.from(file.read(9, 2)).toString()).toBe("or");
  expect(file.read(13, 5).length).toBe(0);
  file.close();
  file.close();
  expect(Buffer.from(disk.read(path)!).subarray(0, 5).toString()).toBe("hello");
});

test("createFolder syncs the names of the new directory and of all new parents", () => {
  const spied = spyOn(fs, "fsyncSync");
  const opened = spyOn(fs, "openSync");
  try {
    disk.createFolder(join(root, "new/inner/innermost"));
    const synced = () => opened.mock.calls.map(([path]) => String(path));
    expect(synced()).toEqual([join(root, "new/inner"), join(root, "new"), root]);
    expect(spied).toHaveBeenCalledTimes(3);
    opened.mockClear();
    disk.createFolder(join(root, "new/inner/innermost"));
    expect(synced()).toEqual([join(root, "new/inner")]);
  } finally {
    spied.mockRestore();
    opened.mockRestore();
  }
});

test("a list has only files, in order, and a missing directory or file is not an error", () => {
  const directory = join(root, "list");
  expect(disk.list(directory)).toEqual([]);
  disk.createFolder(join(directory, "inner"));
  for (const name of ["b", "a", "C"]) disk.open(join(directory, name), "create").close();
  expect(disk.list(directory)).toEqual(["C", "a", "b"]);
  disk.rename(join(directory, "a"), join(directory, "d"));
  disk.remove(join(directory, "b"), "soon");
  expect(disk.exists(join(directory, "b"))).toBe(false);
  disk.remove(join(directory, "b"), "soon");
  disk.remove(join(directory, "b"));
  expect(disk.list(directory)).toEqual(["C", "d"]);
  expect(disk.exists(join(directory, "d"))).toBe(true);
  expect(disk.exists(join(directory, "a"))).toBe(false);
  expect(disk.read(join(directory, "a"))).toBeUndefined();
});

describe("an error names the action, the path and the solution", () => {
  test("for a missing file, an existing file and a directory", () => {
    const missing = join(root, "none/file");
    for (const run of [
      () => disk.open(missing, "write"),
      () => disk.open(missing, "create"),
      () => disk.syncFolder(missing),
    ]) {
      const error = errorOf(run);
      expect(error.code).toBe("NOT_FOUND");
      expect(error.message).toContain(`"${missing}": ENOENT`);
      expect(error.message).toContain("; check the path");
    }
    const path = join(root, "exists");
    disk.open(path, "create").close();
    expect(errorOf(() => disk.open(path, "create")).message).toContain(`Cannot create "${path}": EEXIST`);
    expect(errorOf(() => disk.open(root, "write")).code).toBe("IO_ERROR");
    expect(errorOf(() => disk.list(path)).code).toBe("IO_ERROR");
  });

  test("for a full disk", async () => {
    if (!fs.existsSync("/dev/full")) return;
    const full = disk.open("/dev/full", "write");
    const error = errorOf(() => full.write(0, Buffer.from("x")));
    expect(error.code).toBe("NO_SPACE");
    expect(error.message).toContain(`Cannot write "/dev/full": ENOSPC`);
    const later = await writeDurably(full, 0, Buffer.from("x"));
    expect((later as KvraftError).code).toBe("NO_SPACE");
    expect(later?.message).toContain(`Cannot write "/dev/full": ENOSPC`);
    full.close();
  });
});

test("a write that the system accepts in parts is completed, or fails with an error", () => {
  const path = join(root, "short");
  const durable = runLimited(
    100,
    `const file = disk.open(${JSON.stringify(path)}, "create");
     file.writeDurably(0, new Uint8Array(150_000).fill(7), (error) => {
       console.log(error?.code, error?.message.includes("EFBIG"), file.size());
     });`,
  );
  expect(durable).toBe("IO_ERROR true 102400");
  const direct = runLimited(
    100,
    `const file = disk.open(${JSON.stringify(`${path}2`)}, "create");
     try { file.write(0, new Uint8Array(150_000).fill(7)); console.log("written"); }
     catch (error) { console.log(error.code, error.message.includes("EFBIG"), file.size()); }`,
  );
  expect(direct).toBe("IO_ERROR true 102400");
});

describe("a durable write", () => {
  test("is in the file at its offset when it is done, also after a rename", async () => {
    const path = join(root, "durable");
    const file = disk.open(path, "create");
    expect(await writeDurably(file, 4, Buffer.from("four"))).toBeUndefined();
    disk.rename(path, `${path}-renamed`);
    expect(await writeDurably(file, 0, Buffer.from("zero"))).toBeUndefined();
    expect(await writeDurably(file, 8, new Uint8Array(0))).toBeUndefined();
    file.close();
    expect(Buffer.from(disk.read(`${path}-renamed`)!).toString()).toBe("zerofour");
  });

  test("that is in progress at close still ends, and the descriptors are closed afterwards", async () => {
    const before = fs.existsSync("/proc/self/fd") ? fs.readdirSync("/proc/self/fd").length : undefined;
    const path = join(root, "closing");
    const file = disk.open(path, "create");
    const writes = [0, 1, 2, 3].map((at) =>
      writeDurably(file, at * 1_000_000, new Uint8Array(1_000_000).fill(at)),
    );
    file.close();
    expect(() => file.size()).toThrow("before it is closed");
    expect(await Promise.all(writes)).toEqual([undefined, undefined, undefined, undefined]);
    const bytes = disk.read(path)!;
    expect([0, 1, 2, 3].map((at) => bytes[at * 1_000_000 + 999_999])).toEqual([0, 1, 2, 3]);
    if (before !== undefined) expect(fs.readdirSync("/proc/self/fd").length).toBe(before);
  });

  test("uses a descriptor that syncs each write", () => {
    if (!fs.existsSync("/proc/self/fdinfo")) return;
    const path = join(root, "flags");
    const file = disk.open(path, "create");
    const flags: number[] = [];
    for (const name of fs.readdirSync("/proc/self/fd")) {
      const target = fs.existsSync(`/proc/self/fd/${name}`) ? fs.readlinkSync(`/proc/self/fd/${name}`) : "";
      if (target !== path) continue;
      const info = fs.readFileSync(`/proc/self/fdinfo/${name}`, "utf8");
      flags.push(Number.parseInt(/flags:\s+(\d+)/.exec(info)![1]!, 8));
    }
    file.close();
    expect(flags.filter((one) => (one & fs.constants.O_DSYNC) !== 0).length).toBe(1);
    expect(flags.length).toBe(2);
  });
});

describe("a lock", () => {
  test("excludes others until it is released, also after a garbage collection", () => {
    const path = join(root, "LOCK");
    let lock = disk.lock(path);
    expect(lock).toBeDefined();
    expect(disk.lock(path)).toBeUndefined();
    lock!.release();
    lock!.release();
    expect(disk.lock(path)).toBeDefined();
    lock = undefined;
    Bun.gc(true);
    expect(disk.lock(path)).toBeUndefined();
  });

  test("of another process excludes us until this process ends, also after a crash", async () => {
    const path = join(root, "LOCK-2");
    const script = join(root, "holder.ts");
    fs.writeFileSync(
      script,
      `import { BunDisk } from ${JSON.stringify(source)};
       console.log(new BunDisk().lock(${JSON.stringify(path)}) === undefined ? "refused" : "held");
       setInterval(() => {}, 1000);`,
    );
    const holder = spawn(process.execPath, [script], { stdio: ["ignore", "pipe", "inherit"] });
    const said = await new Promise<string>((resolve) =>
      holder.stdout.once("data", (data) => resolve(String(data))),
    );
    expect(said.trim()).toBe("held");
    expect(disk.lock(path)).toBeUndefined();
    const gone = new Promise((resolve) => holder.once("exit", resolve));
    holder.kill("SIGKILL");
    await gone;
    const lock = disk.lock(path);
    expect(lock).toBeDefined();
    lock!.release();
  });

  test("on a link, a directory, a pipe or a file with content fails, because it would exclude no other process", () => {
    const path = (name: string) => join(root, `LOCK-${name}`);
    fs.writeFileSync(path("target"), "");
    fs.symlinkSync(path("target"), path("link"));
    fs.symlinkSync(path("nowhere"), path("dangling"));
    fs.mkdirSync(path("directory"));
    execFileSync("mkfifo", [path("pipe")]);
    fs.writeFileSync(path("written"), "1234\n");
    const found = {
      link: "it is a symbolic link",
      dangling: "it is a symbolic link",
      directory: "it is a directory",
      pipe: "it is a named pipe",
      written: "it has 5 bytes",
    };
    for (const [name, text] of Object.entries(found)) {
      const { code, message } = errorOf(() => disk.lock(path(name)));
      expect(code).toBe("IO_ERROR");
      expect(message).toContain(`Cannot lock "${path(name)}": ${text}`);
      expect(message).toContain("remove this lock file, and try again");
    }
    expect(fs.readFileSync(path("written"), "utf8")).toBe("1234\n");
    expect(fs.existsSync(path("nowhere"))).toBe(false);
  });

  test("makes no other file, because a full disk has no space for it", () => {
    const directory = fs.mkdtempSync(join(root, "alone-"));
    const lock = disk.lock(join(directory, "LOCK"));
    expect(fs.readdirSync(directory)).toEqual(["LOCK"]);
    lock!.release();
  });

  test("stays when the same process tries to lock the file again, also through another path", () => {
    const directory = fs.mkdtempSync(join(root, "held-"));
    const path = join(directory, "LOCK");
    const lock = disk.lock(path);
    fs.symlinkSync(directory, `${directory}-link`);
    expect(disk.lock(`${directory}-link/LOCK`)).toBeUndefined();
    const script = join(root, "second.ts");
    fs.writeFileSync(
      script,
      `import { BunDisk } from ${JSON.stringify(source)};
       console.log(new BunDisk().lock(${JSON.stringify(path)}) === undefined ? "refused" : "held");`,
    );
    expect(execFileSync(process.execPath, [script], { encoding: "utf8" }).trim()).toBe("refused");
    lock!.release();
  });

  test("in a missing directory is an error, and does not look like a lock of another process", () => {
    const error = errorOf(() => disk.lock(join(root, "none/LOCK")));
    expect(error.message).toContain(`Cannot lock "${join(root, "none/LOCK")}"`);
  });
});
