import { expect, test } from "bun:test";
import { dirname, join, normalize } from "node:path";
import { Glob } from "bun";

// The design as a test: which module may use which, which modules hold nothing of the outside world, and that what
// nobody reads is not kept. Goal: a wrong arrow is a red test with file and line, not a matter of taste.

/** The layout of CONTRIBUTING.md. Imports point down. */
const rows = [
  ["cli"],
  ["server"],
  ["protocols/native", "protocols/http", "protocols/etcd"],
  ["protocols/http1", "protocols/http2", "protocols/json"],
  ["service", "standby/etcd", "offline"],
  ["standby", "etcd-format"],
  ["backup", "client/level"],
  ["client", "replica"],
  ["api"],
  ["kv", "leveldb/embedded"],
  ["rpc", "leveldb", "raftlog"],
  ["raft", "env", "config"],
  ["address"],
  ["lib"],
];

/** A module may import itself and the modules listed here; nothing else. */
const allowedImports = {
  lib: "",
  address: "lib",
  raft: "lib",
  env: "lib address",
  config: "lib address",
  rpc: "lib address env",
  leveldb: "lib env",
  raftlog: "lib raft env",
  kv: "lib leveldb",
  "leveldb/embedded": "lib env leveldb",
  api: "lib address rpc kv",
  client: "lib address env config rpc kv api",
  replica: "lib address raft env config rpc leveldb raftlog kv api",
  backup: "lib env config leveldb kv api replica",
  "client/level": "lib env client",
  standby: "lib address raft env config rpc kv api client replica",
  "etcd-format": "lib env rpc kv api backup",
  service: "lib address raft env config rpc kv api replica standby",
  "standby/etcd": "lib address env config kv api backup standby etcd-format",
  offline: "lib address raft env config leveldb raftlog kv replica backup etcd-format",
  "protocols/http1": "lib address env rpc client",
  "protocols/http2": "lib",
  "protocols/json": "lib env config kv client",
  "protocols/native": "lib raft env rpc kv api replica service",
  "protocols/http": "lib address env config kv api client backup service protocols/http1 protocols/json",
  "protocols/etcd":
    "lib address env config rpc kv api client replica backup standby etcd-format service standby/etcd protocols/http1 protocols/http2",
  server:
    "lib address raft env config rpc leveldb kv leveldb/embedded api client replica backup standby etcd-format service standby/etcd offline protocols/native protocols/http protocols/etcd",
  cli: "lib address env config rpc kv api client replica backup etcd-format offline protocols/json protocols/etcd server",
};
const layers = Object.fromEntries(
  Object.entries(allowedImports).map(([name, list]) => [name, list.split(" ").filter(Boolean)]),
);

/** From these modules only types may be imported by the ones named. */
const typesOnly: Record<string, readonly string[]> = {
  raftlog: ["raft"],
  "protocols/http1": ["client"],
  "protocols/etcd": ["replica"],
  "protocols/native": ["replica", "raft"],
};

/** The modules that a simulator runs unchanged: the same calls give the same answers. */
const pure = ["lib", "raft", "kv", "leveldb", "address", "protocols/http2"];
const impure =
  /\b(Date\.now|new Date\b|Math\.random|performance\.|setTimeout|setInterval|setImmediate|queueMicrotask|crypto\.|process\.|async |await |Promise\b|Bun\.)|from "(node|bun):/;
/** The one exception: the checksum is Bun's native one. */
const impureAllowed = new Set(["src/lib/checksum.ts"]);

/** Modules that may touch the world: everything else goes through env. */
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

function moduleOf(file: string): string {
  const parts = file.split("/");
  const nested = `${parts[1]}/${parts[2]}`;
  if (nested in layers || parts[1] === "protocols") return nested;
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

function findLines(modules: readonly string[], pattern: RegExp, allowed = new Set<string>()): string[] {
  const found: string[] = [];
  for (const file of files) {
    if (!modules.includes(moduleOf(file)) || allowed.has(file)) continue;
    for (const [at, line] of codeLines(file).entries())
      if (pattern.test(line)) found.push(`${file}:${at + 1}: ${line.trim()}`);
  }
  return found;
}

test("every module is known", () => {
  const modules = new Set(files.map(moduleOf));
  modules.delete("main");
  expect([...modules].filter((module) => layers[module] === undefined)).toEqual([]);
});

test("a module may import only modules of lower rows", () => {
  const rowOf = (module: string) => rows.findIndex((row) => row.includes(module));
  const wrong = Object.entries(layers).flatMap(([from, allowed]) =>
    allowed.filter((to) => rowOf(from) < 0 || rowOf(to) <= rowOf(from)).map((to) => `${from} -> ${to}`),
  );
  expect(wrong).toEqual([]);
});

test("imports follow the layers", () => {
  const wrong: string[] = [];
  for (const file of files) {
    const from = moduleOf(file);
    if (from === "main") continue;
    for (const { target, isTypeOnly, line } of [...importsOf(file), ...importsOf(file, onDemand)]) {
      const to = moduleOf(target);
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

test("the pure modules hold no clock, chance, disk, timer or promise", () => {
  expect(findLines(pure, impure, impureAllowed)).toEqual([]);
});

test("only env and cli touch the world", () => {
  const modules = Object.keys(layers).filter((module) => !worldly.includes(module));
  expect(findLines(modules, world, impureAllowed)).toEqual([]);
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
  const modules = Object.keys(layers);
  expect(findLines(modules, /\bFIXME\b|\bXXX\b|\bTODO\b/)).toEqual([]);
  expect(
    findLines(
      modules.filter((module) => module !== "cli"),
      /\bconsole\./,
    ),
  ).toEqual([]);
  expect(findLines(modules, /\bas (any|unknown as)\b|@ts-(ignore|expect-error)|^export default /)).toEqual(
    [],
  );
});

test("every module says why it is as it is", async () => {
  const missing: string[] = [];
  for (const module of Object.keys(layers))
    if (!(await Bun.file(`src/${module}/DESIGN.md`).exists())) missing.push(`src/${module}/DESIGN.md`);
  expect(missing).toEqual([]);
});

test("no port names the replica, its driver or Raft", () => {
  const ports = files.filter((file) => file.startsWith("src/protocols/"));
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

test("each directory of test/unit is one of the source", () => {
  const directories = new Set(
    [...new Glob("*/**/*.test.ts").scanSync("test/unit")].map((file) => dirname(file)),
  );
  const lacksSource = (directory) => !files.some((file) => file.startsWith(`src/${directory}/`));
  expect([...directories].filter(lacksSource)).toEqual(["web"]);
});
