import { expect, test } from "bun:test";
import { dirname, join, normalize } from "node:path";
import { Glob } from "bun";

// The design as a test: which room may use which, which rooms hold nothing of the outside world, and that what
// nobody reads is not kept. Goal: a wrong arrow is a red test with file and line, not a matter of taste.

/** The layout of CONTRIBUTING.md. Imports point down. */
const rows = [
  ["cli"],
  ["server"],
  ["directory"],
  ["native", "http", "etcd"],
  ["service", "port", "http2", "json", "backup", "cluster-level"],
  ["standby"],
  ["client", "replica"],
  ["api"],
  ["kv", "embedded"],
  ["rpc", "leveldb", "raftlog"],
  ["raft", "env", "config"],
  ["lib"],
];

/** A room may import itself and the rooms listed here; nothing else. */
const layers: Record<string, readonly string[]> = {
  lib: [],
  env: ["lib"],
  raft: ["lib"],
  rpc: ["lib", "env"],
  raftlog: ["lib", "env", "raft"],
  leveldb: ["lib", "env"],
  embedded: ["lib", "env", "leveldb"],
  kv: ["lib", "leveldb"],
  config: ["lib"],
  api: ["lib", "rpc", "kv"],
  replica: ["api", "lib", "env", "raft", "raftlog", "leveldb", "kv", "rpc", "config"],
  standby: ["api", "lib", "env", "raft", "rpc", "kv", "config", "replica", "client"],
  service: ["api", "lib", "env", "raft", "rpc", "kv", "config", "replica", "standby"],
  native: ["api", "lib", "env", "raft", "leveldb", "kv", "rpc", "replica", "service", "standby"],
  http2: ["lib"],
  port: ["api", "lib", "env", "rpc", "client"],
  etcd: [
    "api",
    "backup",
    "lib",
    "env",
    "rpc",
    "kv",
    "config",
    "client",
    "replica",
    "service",
    "port",
    "http2",
    "standby",
  ],
  directory: ["lib", "env", "raft", "raftlog", "leveldb", "kv", "config", "replica", "backup", "etcd"],
  server: [
    "api",
    "standby",
    "directory",
    "backup",
    "etcd",
    "lib",
    "env",
    "raft",
    "raftlog",
    "leveldb",
    "kv",
    "rpc",
    "config",
    "embedded",
    "replica",
    "service",
    "native",
    "http",
    "etcd",
    "port",
    "backup",
    "client",
  ],
  client: ["api", "lib", "env", "rpc", "kv", "config"],
  "cluster-level": ["lib", "env", "client"],
  backup: ["api", "lib", "env", "raft", "raftlog", "leveldb", "kv", "config", "replica"],
  json: ["api", "lib", "env", "kv", "config", "client"],
  http: ["api", "backup", "lib", "env", "rpc", "kv", "config", "client", "service", "port", "json"],
  cli: [
    "api",
    "json",
    "etcd",
    "lib",
    "env",
    "rpc",
    "kv",
    "config",
    "replica",
    "server",
    "directory",
    "client",
    "backup",
  ],
};

/** From these rooms only types may be imported by the ones named. */
const typesOnly: Record<string, readonly string[]> = {
  raftlog: ["raft"],
  port: ["client"],
  etcd: ["replica"],
  native: ["replica", "raft"],
};

/** The rooms that a simulator runs unchanged: the same calls give the same answers. */
const pure = ["lib", "raft", "kv", "leveldb", "http2"];
const impure =
  /\b(Date\.now|new Date\b|Math\.random|performance\.|setTimeout|setInterval|setImmediate|queueMicrotask|crypto\.|process\.|async |await |Promise\b|Bun\.)|from "(node|bun):/;
/** The one exception: the checksum is Bun's native one. */
const impureAllowed = new Set(["src/lib/checksum.ts"]);

/** Rooms that may touch the world: everything else goes through env. */
const worldly = ["env", "cli"];
const world =
  /\b(Bun\.|process\.(?!ts")|Date\.now|Math\.random|setTimeout|setInterval|setImmediate)|from "(node|bun):/;

const columnsMax = 125;

const files = [...new Glob("src/**/*.ts").scanSync(".")].sort();
const sources = new Map(
  await Promise.all(files.map(async (file) => [file, await Bun.file(file).text()] as const)),
);

interface Import {
  readonly target: string;
  readonly isTypeOnly: boolean;
  readonly line: number;
}

function roomOf(file: string): string {
  const parts = file.split("/");
  return parts.length > 2 ? parts[1]! : "main";
}

const atStart = /^(?:import|export)\b(\s+type\b)?[^;"'=]*["'](\.{1,2}\/[^"']+\.ts)["']/gm;
const onDemand = /(typeof )?\bimport\(\s*"(\.{1,2}\/[^"]+\.ts)"/g;

function importsOf(file: string, pattern = atStart): Import[] {
  const source = sources.get(file)!;
  const imports = [...source.matchAll(pattern)].map((match) => ({
    target: normalize(join(dirname(file), match[2]!)),
    isTypeOnly: match[1] !== undefined,
    line: source.slice(0, match.index).split("\n").length,
  }));
  return imports.filter(({ target }) => target.startsWith("src/"));
}

/** The lines of a file without comments and with the contents of strings left in. */
function codeLines(file: string): string[] {
  const withoutBlocks = sources
    .get(file)!
    .replace(/\/\*[\s\S]*?\*\//g, (text) => text.replace(/[^\n]/g, " "));
  return withoutBlocks.split("\n").map((line) => line.replace(/(^|\s)\/\/.*$/, ""));
}

function findLines(rooms: readonly string[], pattern: RegExp, allowed = new Set<string>()): string[] {
  const found: string[] = [];
  for (const file of files) {
    if (!rooms.includes(roomOf(file)) || allowed.has(file)) continue;
    for (const [at, line] of codeLines(file).entries())
      if (pattern.test(line)) found.push(`${file}:${at + 1}: ${line.trim()}`);
  }
  return found;
}

test("every room is known", () => {
  const rooms = new Set(files.map(roomOf));
  rooms.delete("main");
  expect([...rooms].filter((room) => layers[room] === undefined)).toEqual([]);
});

test("a room may import only rooms of lower rows", () => {
  const rowOf = (room: string) => rows.findIndex((row) => row.includes(room));
  const wrong = Object.entries(layers).flatMap(([from, allowed]) =>
    allowed.filter((to) => rowOf(from) < 0 || rowOf(to) <= rowOf(from)).map((to) => `${from} -> ${to}`),
  );
  expect(wrong).toEqual([]);
});

test("imports follow the layers", () => {
  const wrong: string[] = [];
  for (const file of files) {
    const from = roomOf(file);
    if (from === "main") continue;
    for (const { target, isTypeOnly, line } of [...importsOf(file), ...importsOf(file, onDemand)]) {
      const to = roomOf(target);
      if (from !== to && !layers[from]?.includes(to)) wrong.push(`${file}:${line} imports ${target}`);
      if (typesOnly[from]?.includes(to) && !isTypeOnly)
        wrong.push(`${file}:${line} imports more than types from ${target}`);
    }
  }
  expect(wrong).toEqual([]);
});

test("no two files import each other in a circle", () => {
  const circles: string[] = [];
  const done = new Set<string>();
  const visit = (file: string, path: readonly string[]): void => {
    const at = path.indexOf(file);
    if (at >= 0) circles.push([...path.slice(at), file].join(" -> "));
    if (at >= 0 || done.has(file)) return;
    for (const { target } of importsOf(file)) visit(target, [...path, file]);
    done.add(file);
  };
  for (const file of files) visit(file, []);
  expect(circles).toEqual([]);
});

test("the pure rooms hold no clock, chance, disk, timer or promise", () => {
  expect(findLines(pure, impure, impureAllowed)).toEqual([]);
});

test("only env and cli touch the world", () => {
  const rooms = Object.keys(layers).filter((room) => !worldly.includes(room));
  expect(findLines(rooms, world, impureAllowed)).toEqual([]);
});

// knip also counts a file as used that only a test imports.
test("every file is used by the product", async () => {
  const imports = files.flatMap((file) => [...importsOf(file), ...importsOf(file, onDemand)]);
  const used = new Set(imports.map(({ target }) => target));
  const entryPoints = await Bun.file("package.json").text();
  expect(files.filter((file) => !used.has(file) && !entryPoints.includes(`"./${file}"`))).toEqual([]);
});

test("lines fit a reader", () => {
  const wrong: string[] = [];
  for (const file of files) {
    const lines = sources.get(file)!.split("\n");
    for (const [at, line] of lines.entries())
      if (line.length > columnsMax) wrong.push(`${file}:${at + 1} has ${line.length} columns`);
  }
  expect(wrong).toEqual([]);
});

test("nothing is left open, printed or cast away", () => {
  const rooms = Object.keys(layers);
  expect(findLines(rooms, /\bFIXME\b|\bXXX\b|\bTODO\b/)).toEqual([]);
  expect(
    findLines(
      rooms.filter((room) => room !== "cli"),
      /\bconsole\./,
    ),
  ).toEqual([]);
  expect(findLines(rooms, /\bas (any|unknown as)\b|@ts-(ignore|expect-error)|^export default /)).toEqual([]);
});

test("every room says why it is as it is", async () => {
  const missing: string[] = [];
  for (const room of Object.keys(layers))
    if (!(await Bun.file(`src/${room}/DESIGN.md`).exists())) missing.push(`src/${room}/DESIGN.md`);
  expect(missing).toEqual([]);
});

test("no port names the replica, its driver or Raft", () => {
  const ports = files.filter((file) => ["native", "http", "etcd"].includes(roomOf(file)));
  expect(ports.filter((file) => /\/(replica|driver|raft)\.ts"/.test(sources.get(file)))).toEqual([]);
});

test("an exported name has one meaning", () => {
  const exported = /^export (?:async |abstract )?(?:class|interface|type|function\*?|const) (\w+)/gm;
  const names = files.flatMap((file) => [
    ...new Set(Array.from(sources.get(file).matchAll(exported), ([, name]) => name)),
  ]);
  // Releases have both of each.
  const released = ["ReadOptions", "WriteOptions", "startKVServer"];
  expect(names.filter((name, at) => names.indexOf(name) !== at).sort()).toEqual(released);
});
