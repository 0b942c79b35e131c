import { Database } from "bun:sqlite";
import { afterAll, describe, expect, spyOn, test } from "bun:test";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { mkdirSync, mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { Prng } from "../../../src/env/prng.ts";
import { systemCalls } from "../../../src/env/tables/page-reads.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { pageBlockBytes } from "../../../src/env/tables/tables.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { buildRun } from "./build-run.ts";
import { failureOf, someBlocks, tablesConformance } from "./tables-conformance.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-tables-"));
const tables = new SqliteTables();
const disk = new BunDisk();
const sources = join(import.meta.dir, "../../../src");
let files = 0;

function newPath(): string {
  return join(directory, `${++files}.run`);
}

tablesConformance("SqliteTables", () => ({ tables, disk, path: newPath() }));

test.each([
  [undefined, 3],
  ["at the end", 0],
])("a file of 3 MiB with the syncs %p has %d steps, and is synced whole", (syncs, count) => {
  const [path, sizes] = [newPath(), []];
  using steps = spyOn(fs, "fdatasyncSync");
  using _whole = spyOn(fs, "fsyncSync").mockImplementation((file) => sizes.push(fs.fstatSync(file).size));
  const builder = tables.begin(path, syncs);
  for (let at = 0; at < 3 * 1024; at++) builder.add(new Uint8Array(1024));
  builder.finish();
  expect(steps).toHaveBeenCalledTimes(count);
  expect(sizes).toEqual([fs.statSync(path).size]);
});

const canListDescriptors = process.platform === "linux";

/** Returns the open descriptors of files below a path. */
function descriptorsBelow(path: string): string[] {
  return readdirSync("/proc/self/fd").flatMap((descriptor) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${descriptor}`);
      return target.startsWith(path) ? [target] : [];
    } catch {
      return [];
    }
  });
}

/**
 * Runs code in another process, whose files may have at most this number of blocks of 1024 bytes. Returns its output.
 */
function runLimited(blocks: number, code: string): string {
  const script = join(directory, `limited-${++files}.ts`);
  writeFileSync(
    script,
    `import { BunDisk } from ${JSON.stringify(join(sources, "env/disk/bun-disk.ts"))};
import { SqliteTables } from ${JSON.stringify(join(sources, "env/tables/sqlite-tables.ts"))};
const [tables, disk] = [new SqliteTables(), new BunDisk()];
${code}`,
  );
  const shell = `trap '' XFSZ; ulimit -f ${blocks}; exec "$0" "$1"`;
  return execFileSync("bash", ["-c", shell, process.execPath, script], { encoding: "utf8" }).trim();
}

/** Runs code in another process, with a file of 2,000 blocks at `path`. Returns the number that the code prints. */
function measured(code: string): number {
  const path = newPath();
  const blocks = Array.from({ length: 2000 }, () => new Uint8Array(pageBlockBytes));
  buildRun(tables, path, blocks);
  const script = join(directory, `measured-${++files}.ts`);
  writeFileSync(
    script,
    `import { SqliteTables } from ${JSON.stringify(join(sources, "env/tables/sqlite-tables.ts"))};
const [tables, path] = [new SqliteTables(), ${JSON.stringify(path)}];
const mebibytes = () => (Bun.gc(true), require("bun:jsc").heapStats().heapSize / 1024 / 1024);
${code}`,
  );
  return Number(execFileSync(process.execPath, [script], { encoding: "utf8" }));
}

/** Mounts a file system of this size. Returns undefined when this user may not do that. */
function mountTmpfs(size: string): string | undefined {
  const place = join(directory, `small-${++files}`);
  mkdirSync(place);
  const mounted = Bun.spawnSync(["mount", "-t", "tmpfs", "-o", `size=${size}`, "tmpfs", place]);
  return mounted.exitCode === 0 ? place : undefined;
}

const smallDisk = mountTmpfs("1m");
afterAll(() => {
  if (smallDisk !== undefined) Bun.spawnSync(["umount", "-l", smallDisk]);
  rmSync(directory, { recursive: true, force: true });
});
if (smallDisk === undefined) process.stdout.write("Skipped: a full disk; mounting a tmpfs takes root\n");

describe("SqliteTables on real files", () => {
  test("can read from a directory whose name has the special characters of a URI", () => {
    const odd = join(directory, "a b?immutable=0&x#y%41;é");
    mkdirSync(odd);
    const path = join(odd, "1.run");
    buildRun(tables, path, someBlocks(3));
    const table = tables.open(path);
    expect(table.block(2)).toEqual(someBlocks(3)[2]!);
    table.close();
  });

  test("a file is a SQLite database with one table of blocks by number, one page for each", () => {
    const path = newPath();
    const blocks = Array.from({ length: 50 }, (_, at) => new Uint8Array(pageBlockBytes).fill(at));
    buildRun(tables, path, blocks);
    const database = new Database(path, { readonly: true });
    expect(database.query("SELECT number, length(bytes) AS bytes FROM block").all()).toEqual(
      blocks.map((_, number) => ({ number, bytes: pageBlockBytes })),
    );
    expect(database.query("PRAGMA integrity_check").get()).toEqual({ integrity_check: "ok" });
    // The file has a page for the schema, an inner page, and one page for each block. If a block needed a second
    // page, each read would cost more.
    expect(database.query("PRAGMA page_count").get()).toEqual({ page_count: blocks.length + 2 });
    database.close(true);
  });

  test("the error of a failed build names the file, and no file is left", () => {
    const path = join(directory, "no such directory", "1.run");
    const failure = failureOf(() => buildRun(tables, path, someBlocks(1)));
    expect(failure.code).toBe("IO_ERROR");
    expect(failure.message).toContain(`Cannot build run "${path}": `);
    const half = newPath();
    function* broken(): IterableIterator<Bytes> {
      yield* someBlocks(10);
      throw new KvraftError("CORRUPTION", "Cannot read the source");
    }
    expect(failureOf(() => buildRun(tables, half, broken())).message).toBe("Cannot read the source");
    expect([...new Bun.Glob(`${files}.run*`).scanSync(directory)]).toEqual([]);
  });

  test.if(canListDescriptors)(
    "no descriptor stays open after a complete, abandoned or failed build, a close, or a failed open",
    () => {
      const path = newPath();
      const builder = tables.begin(path);
      builder.add(toUtf8("x"));
      expect(descriptorsBelow(path).length).toBeGreaterThan(0);
      builder.finish();
      expect(descriptorsBelow(path)).toEqual([]);
      const table = tables.open(path);
      table.block(0);
      expect(descriptorsBelow(path).length).toBeGreaterThan(0);
      table.close();
      expect(descriptorsBelow(path)).toEqual([]);
      const other = newPath();
      const abandoned = tables.begin(other);
      for (const block of someBlocks(2000)) abandoned.add(block);
      abandoned.abandon();
      expect(descriptorsBelow(other)).toEqual([]);
      const garbage = newPath();
      for (const bytes of [new Uint8Array(0), new Uint8Array(8192).fill(1)]) {
        writeFileSync(garbage, bytes);
        expect(failureOf(() => tables.open(garbage).block(0)).code).toBe("CORRUPTION");
        expect(descriptorsBelow(garbage)).toEqual([]);
      }
    },
  );

  test("neither a complete file nor a file that is being read is locked", () => {
    const path = newPath();
    buildRun(tables, path, someBlocks(2000));
    const table = tables.open(path);
    table.block(7);
    const database = new Database(path, { readwrite: true });
    database.run("BEGIN EXCLUSIVE");
    database.run("ROLLBACK");
    database.close(true);
    table.close();
  });

  test.if(smallDisk !== undefined)(
    "a full disk gives NO_SPACE, during the build or at its end, and the space of the file is free again",
    () => {
      const path = join(smallDisk!, "1.run");
      for (const blockBytes of [100, 4000, 300_000]) {
        const block = new Uint8Array(blockBytes).fill(1);
        const failure = failureOf(() =>
          buildRun(
            tables,
            path,
            Array.from({ length: Math.ceil(8_000_000 / blockBytes) }, () => block),
          ),
        );
        expect(failure.code, `blocks of ${blockBytes} bytes: ${failure.message}`).toBe("NO_SPACE");
        expect(failure.message).toContain(path);
        expect(readdirSync(smallDisk!)).toEqual([]);
      }
      buildRun(tables, path, someBlocks(50));
      rmSync(path);
    },
  );

  test.if(smallDisk !== undefined)("a build cannot begin on a disk without any space", () => {
    const filler = join(smallDisk!, "filler");
    expect(() => writeFileSync(filler, new Uint8Array(4_000_000))).toThrow();
    const failure = failureOf(() => buildRun(tables, join(smallDisk!, "2.run"), someBlocks(3)));
    expect(["NO_SPACE", "IO_ERROR"]).toContain(failure.code);
    expect(readdirSync(smallDisk!)).toEqual(["filler"]);
    rmSync(filler);
  });

  test("a build beyond the file size limit names the file and the system's error, and leaves no file", () => {
    const path = newPath();
    const told = runLimited(
      200,
      `const builder = tables.begin(${JSON.stringify(path)});
try {
  for (let at = 0; at < 1000; at++) builder.add(new Uint8Array(4000).fill(at));
  builder.finish();
} catch (error) {
  console.log(error.code, error.message);
  builder.abandon();
}`,
    );
    expect(told.trim()).toStartWith(`IO_ERROR Cannot build run "${path}": EFBIG`);
    expect([...new Bun.Glob(`${path.split("/").at(-1)}*`).scanSync(directory)]).toEqual([]);
  });

  test("a write error that has passed counts as a lack of space, unless it keeps coming", () => {
    const own = new SqliteTables();
    const codeOfFailingBuild = () => {
      const builder = own.begin(newPath());
      builder.add(new Uint8Array(4000));
      const commit = spyOn(Database.prototype, "run").mockImplementation(() => {
        throw Object.assign(new Error("disk I/O error"), { code: "SQLITE_IOERR_WRITE" });
      });
      try {
        return failureOf(() => builder.finish()).code;
      } finally {
        commit.mockRestore();
        builder.abandon();
      }
    };
    expect(Array.from({ length: 9 }, codeOfFailingBuild)).toEqual([...Array(8).fill("NO_SPACE"), "IO_ERROR"]);
    buildRun(own, newPath(), someBlocks(3));
    expect(codeOfFailingBuild()).toBe("NO_SPACE");
  });

  test("a table with other columns is CORRUPTION", () => {
    const shapes = [
      "CREATE TABLE other (number INTEGER PRIMARY KEY, bytes BLOB)",
      "CREATE TABLE block (place INTEGER PRIMARY KEY, bytes BLOB)",
      "CREATE TABLE block (number INTEGER PRIMARY KEY, bytes); INSERT INTO block VALUES (0, 'text')",
      "CREATE TABLE block (number INTEGER PRIMARY KEY, bytes); INSERT INTO block VALUES (0, 12)",
      "CREATE TABLE block (number INTEGER PRIMARY KEY, bytes); INSERT INTO block VALUES (0, NULL)",
    ];
    for (const shape of shapes) {
      const path = newPath();
      const database = new Database(path);
      for (const statement of shape.split("; ")) database.run(statement);
      database.close(true);
      const failure = failureOf(() => {
        const table = tables.open(path);
        try {
          table.block(0);
        } finally {
          table.close();
        }
      });
      expect(failure.code, shape).toBe("CORRUPTION");
      expect(failure.message).toContain(`run "${path}": the file is corrupt (`);
    }
  });
});

describe("memory", () => {
  test("hundreds of files that were opened and not read take little memory", () => {
    const grown = measured(`
const open = () => {
  const table = tables.open(path);
  for (const number of [1999, 1998]) table.block(number);
  return table;
};
open().close();
const before = mebibytes();
const kept = Array.from({ length: 200 }, open);
console.log(kept.length === 200 ? mebibytes() - before : NaN);`);
    // Measured: 3.3 MiB of live bytes.
    expect(grown).toBeLessThan(5);
  });

  test("each 32 MiB of reads ask for a collection, which beside a large heap would come late", () => {
    const collections = measured(`
const table = tables.open(path);
const collect = Bun.gc;
let count = 0;
Bun.gc = (isSync) => (count++, collect(isSync));
for (let reads = 0, bytes = 0; bytes < 100 * 2 ** 20; reads++) bytes += table.block((reads * 7919) % 2000).length;
console.log(String(count));`);
    expect(collections).toBe(3);
  });
});

describe("open files", () => {
  test.if(canListDescriptors)("are at most the allowed number, and every table can still be read", () => {
    const some = new SqliteTables(3);
    const place = join(directory, `${++files}-open`);
    mkdirSync(place);
    const opened = Array.from({ length: 12 }, (_, at) => {
      const path = join(place, `${at}.run`);
      buildRun(some, path, [toUtf8(`first of ${at}`), toUtf8(`second of ${at}`)]);
      return some.open(path);
    });
    expect(descriptorsBelow(place)).toHaveLength(3);
    const prng = new Prng(1);
    for (let read = 0; read < 300; read++) {
      const at = prng.int(0, 11);
      expect(fromUtf8(opened[at]!.block(1))).toBe(`second of ${at}`);
      expect(descriptorsBelow(place).length).toBeLessThanOrEqual(3);
    }
    for (const table of opened) table.close();
    expect(descriptorsBelow(place)).toEqual([]);
  });

  test.if(canListDescriptors)("are the files that were read last", () => {
    const some = new SqliteTables(2);
    const place = join(directory, `${++files}-last`);
    mkdirSync(place);
    const [one, two, three] = ["one", "two", "three"].map((name) => {
      buildRun(some, join(place, name), [toUtf8(name)]);
      return some.open(join(place, name));
    });
    one!.block(0);
    expect(descriptorsBelow(place).sort()).toEqual([join(place, "one"), join(place, "three")]);
    two!.block(0);
    expect(descriptorsBelow(place).sort()).toEqual([join(place, "one"), join(place, "two")]);
    for (const table of [one, two, three]) table!.close();
  });

  test("are closed when the system has no descriptor left for a read or a build", () => {
    const path = join(directory, `${++files}-few`);
    mkdirSync(path);
    const printed = runWithDescriptors(
      64,
      `import { openSync } from "node:fs";
const place = ${JSON.stringify(path)};
const tables = new SqliteTables(40);
const build = (name) => {
  const builder = tables.begin(place + "/" + name);
  builder.add(new TextEncoder().encode(name));
  builder.finish();
};
const names = Array.from({ length: 30 }, (_, at) => "t" + at);
for (const name of names) build(name);
const opened = names.map((name) => tables.open(place + "/" + name));
try { for (;;) openSync("/dev/null", "r"); } catch {}
build("late");
const late = tables.open(place + "/late");
const read = [late, ...opened].map((table) => new TextDecoder().decode(table.block(0)));
console.log(read.join() === ["late", ...names].join());`,
    );
    expect(printed).toBe("true");
  });
});

/** Runs code in another process that may open at most this number of files. Returns its output. */
function runWithDescriptors(count: number, code: string): string {
  const script = join(directory, `few-${++files}.ts`);
  const place = JSON.stringify(join(sources, "env/tables/sqlite-tables.ts"));
  writeFileSync(script, `import { SqliteTables } from ${place};\n${code}`);
  const shell = `ulimit -n ${count}; exec "$0" "$1"`;
  return execFileSync("bash", ["-c", shell, process.execPath, script], { encoding: "utf8" }).trim();
}

test.each([
  [4200, 4200, 200],
  [100, 6100, 300],
  [3000, 12_000, 400],
  [1, 200_000, Infinity],
])("a scan of blocks of %d to %d bytes gets each right, in few system calls", (least, most, callsMax) => {
  const [path, prng] = [newPath(), new Prng(least)];
  const source = Uint8Array.from({ length: most + 1000 }, () => prng.int(0, 255));
  const count = most > 100_000 ? 100 : 1000;
  const blocks = Array.from({ length: count }, (_, at) => source.subarray(at, at + prng.int(least, most)));
  buildRun(tables, path, blocks);
  let calls = 0;
  const read = (...args) => {
    calls++;
    return systemCalls.read(...args);
  };
  const table = new SqliteTables(8, { ...systemCalls, read }).open(path);
  const found = [];
  while (found.length < count) found.push(...table.blocks(found.length, Math.min(8, count - found.length)));
  table.close();
  expect(found).toEqual(blocks);
  expect(calls).toBeLessThan(callsMax);
});
