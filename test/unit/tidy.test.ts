import { expect, test } from "bun:test";
import { dirname, join, normalize } from "node:path";
import { Glob } from "bun";

// The design as a test: which module may use which, which modules hold nothing of the outside world, and that what
// nobody reads is not kept. Goal: a wrong arrow is a red test with file and line, not a matter of taste. Each rule
// has samples that it must refuse, so that no rule passes because it cannot fail.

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
  ["rpc", "leveldb", "raftlog", "wire"],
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
  wire: "lib",
  kv: "lib leveldb wire",
  "leveldb/embedded": "lib env leveldb",
  api: "lib address rpc wire",
  client: "lib address env config rpc wire api",
  replica: "lib address raft env config rpc leveldb raftlog wire kv api",
  backup: "lib env config leveldb wire kv api replica",
  "client/level": "lib env client",
  standby: "lib address raft env config rpc wire kv api client replica",
  "etcd-format": "lib env rpc wire kv api backup",
  service: "lib address raft env config rpc wire kv api replica backup standby",
  "standby/etcd": "lib address env config wire kv api backup standby etcd-format",
  offline: "lib address raft env config leveldb raftlog wire kv replica backup etcd-format",
  "protocols/http1": "lib address env rpc client",
  "protocols/http2": "lib",
  "protocols/json": "lib env config wire client",
  "protocols/native": "lib raft env rpc wire kv api replica service",
  "protocols/http": "lib address env config wire api client backup service protocols/http1 protocols/json",
  "protocols/etcd":
    "lib address env config rpc wire kv api client replica backup standby etcd-format service standby/etcd protocols/http1 protocols/http2",
  server:
    "lib address raft env config rpc leveldb wire kv leveldb/embedded api client replica backup standby etcd-format service standby/etcd offline protocols/native protocols/http protocols/etcd protocols/http1",
  cli: "lib address env config rpc wire kv api client replica backup etcd-format offline protocols/json protocols/http1 protocols/http protocols/etcd server",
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
const pure = ["lib", "raft", "wire", "kv", "leveldb", "address", "protocols/http2"];
const impure =
  /\b(Date\.now|new Date\b|Math\.random|performance\.|setTimeout|setInterval|setImmediate|queueMicrotask|crypto\.|process\.|async |await |Promise\b|Bun\.)|from "(node|bun):/;
/** The one exception: the checksum is Bun's native one. */
const impureAllowed = new Set(["src/lib/checksum.ts"]);

/** Modules that may touch the world: everything else goes through env. */
const worldly = ["env", "cli"];
const world =
  /\b(Bun\.|process\.(?!ts")|Date\.now|Date\(\)|new Date(?![(\w])|performance\.|Math\.random|crypto\.(?!ts")|setTimeout|setInterval|setImmediate)|from "(node|bun):/;
/** These are the entry points of a helper process and of a thread, which the simulator does not run. */
const worldAllowed = new Set([
  ...impureAllowed,
  "src/backup/schedule/job-helper.ts",
  "src/server/backup-thread.ts",
]);

const columnsMax = 125;

/** The texts of the project's files, by path. Of the designs and the tests, only the paths matter. */
type Tree = ReadonlyMap<string, string>;

const scan = (pattern: string) => [...new Glob(pattern).scanSync(".")].sort();
const project: Tree = new Map([
  ...(await Promise.all(
    [...scan("src/**/*.ts"), ...scan("test/support/**/*.ts"), "package.json"].map(async (file) => [
      file,
      await Bun.file(file).text(),
    ]),
  )),
  ...[...scan("src/**/DESIGN.md"), ...scan("test/unit/*/**/*.test.ts")].map((file) => [file, ""]),
]);

/**
 * `violationsOf` must find nothing in the project, and something in each sample. A sample is a few files, and stands alone
 * unless it is a function, which changes a copy of the project.
 */
function rule(name: string, violationsOf: (tree: Tree) => string[], ...samples): void {
  test(name, () => expect(violationsOf(project)).toEqual([]));
  test(`${name}: its samples are refused`, () => {
    expect(samples).not.toBeEmpty();
    for (const sample of samples) {
      const isChange = typeof sample === "function";
      const tree = new Map(isChange ? project : Object.entries(sample));
      if (isChange) sample(tree);
      expect(violationsOf(tree), isChange ? `${sample}` : JSON.stringify(sample)).not.toBeEmpty();
    }
  });
}

/** One sample for each line, in a file of that module. */
const linesIn = (module: string, ...lines: string[]) =>
  lines.map((line) => ({ [`src/${module}/a.ts`]: line }));

const filesOf = (tree: Tree) => [...tree.keys()].filter((file) => /^src\/.*\.ts$/.test(file));

function moduleOf(file: string): string {
  const parts = file.split("/");
  const nested = `${parts[1]}/${parts[2]}`;
  if (nested in layers || parts[1] === "protocols") return nested;
  return parts.length > 2 ? parts[1]! : "main";
}

const atStart = /^(?:import|export)\b(\s+type\b)?[^;"'=]*["'](\.{1,2}\/[^"']+\.ts)["']/gm;
const onDemand = /(typeof )?\bimport\(\s*"(\.{1,2}\/[^"]+\.ts)"/g;

function importsOf(tree: Tree, file: string, patterns = [atStart, onDemand]) {
  const source = tree.get(file)!;
  return patterns
    .flatMap((pattern) => [...source.matchAll(pattern)])
    .map((match) => ({
      target: normalize(join(dirname(file), match[2]!)),
      isTypeOnly: match[1] !== undefined,
      line: source.slice(0, match.index).split("\n").length,
    }))
    .filter(({ target }) => target.startsWith("src/"));
}

/** The lines of a file without comments and with the contents of strings left in. */
function codeLines(source: string): string[] {
  const withoutBlocks = source.replace(/\/\*[\s\S]*?\*\//g, (text) => text.replace(/[^\n]/g, " "));
  return withoutBlocks.split("\n").map((line) => line.replace(/(^|\s)\/\/.*$/, ""));
}

const allLines = (source: string) => source.split("\n");

function findLines(tree: Tree, isChecked: (file: string) => boolean, pattern: RegExp, linesOf = codeLines) {
  return filesOf(tree)
    .filter(isChecked)
    .flatMap((file) =>
      linesOf(tree.get(file)).flatMap((line, at) =>
        pattern.test(line) ? `${file}:${at + 1}: ${line.trim()}` : [],
      ),
    );
}

const isInModule = (file: string) => moduleOf(file) !== "main";

rule(
  "every module is known",
  (tree) => filesOf(tree).filter((file) => isInModule(file) && layers[moduleOf(file)] === undefined),
  ...linesIn("helpers", ""),
  ...linesIn("protocols/redis", ""),
);

function upwardArrows(allowed: Record<string, string[]>): string[] {
  const rowOf = (module: string) => rows.findIndex((row) => row.includes(module));
  return Object.entries(allowed).flatMap(([from, list]) =>
    list.filter((to) => rowOf(from) < 0 || rowOf(to) <= rowOf(from)).map((to) => `${from} -> ${to}`),
  );
}

test("a module may import only modules of lower rows", () => {
  expect(upwardArrows(layers)).toEqual([]);
  expect(upwardArrows({ lib: ["cli"], raft: ["env"], helpers: ["lib"] })).toHaveLength(3);
});

rule(
  "imports follow the layers",
  (tree) =>
    filesOf(tree)
      .filter(isInModule)
      .flatMap((file) =>
        importsOf(tree, file).flatMap(({ target, isTypeOnly, line }) => {
          const [from, to] = [moduleOf(file), moduleOf(target)];
          if (from !== to && !layers[from]?.includes(to)) return `${file}:${line} imports ${target}`;
          const isTooMuch = typesOnly[from]?.includes(to) && !isTypeOnly;
          return isTooMuch ? `${file}:${line} imports more than types from ${target}` : [];
        }),
      ),
  ...linesIn("raft", 'import type { A } from "../env/a.ts";', 'await import("../env/a.ts");'),
  ...linesIn("raftlog", 'import { a } from "../raft/a.ts";'),
  ...linesIn("client", 'import type { A } from "../kv/a.ts";', 'import { a } from "../leveldb/a.ts";'),
);

/** The commands that run a server, read its directory or a backup, or use its rules. All others are plain clients. */
const serverCommands =
  /^src\/cli\/((console|dev|etcd|member|server|snapshot)\/.*|key-holder|auth\/reset|role\/grant-warnings)\.ts$/;
const serverSide = ["kv", "replica", "backup", "etcd-format", "offline", "protocols/etcd", "server"];

rule(
  "only the commands that need the server's side import it",
  (tree) =>
    filesOf(tree)
      .filter((file) => moduleOf(file) === "cli" && !serverCommands.test(file))
      .filter((file) => importsOf(tree, file).some(({ target }) => serverSide.includes(moduleOf(target)))),
  ...linesIn("cli", 'import { a } from "../replica/a.ts";'),
);

/** The circles among `nodes`, each as the path that closes it. */
function circlesOf(nodes: Iterable<string>, targetsOf: (node: string) => Iterable<string>): string[] {
  const circles: string[] = [];
  const done = new Set<string>();
  const visit = (node: string, path: readonly string[]): void => {
    const at = path.indexOf(node);
    if (at >= 0) circles.push([...path.slice(at), node].join(" -> "));
    if (at >= 0 || done.has(node)) return;
    for (const target of targetsOf(node)) visit(target, [...path, node]);
    done.add(node);
  };
  for (const node of nodes) visit(node, []);
  return circles;
}

rule(
  "no two files import each other in a circle",
  (tree) => circlesOf(filesOf(tree), (file) => importsOf(tree, file, [atStart]).map(({ target }) => target)),
  { "src/lib/a.ts": 'import { b } from "./b.ts";', "src/lib/b.ts": 'import type { A } from "./a.ts";' },
);

/** The modules whose directories form layers of their own. The files at the top of such a module belong to no layer. */
const layeredModules = ["client", "cli"];

for (const module of layeredModules) {
  const directoryOf = (file: string) => file.match(`^src/${module}/[^/]+/`)?.[0] ?? "";
  rule(
    `no directories of ${module} import each other in a circle`,
    (tree) => {
      const files = Map.groupBy(filesOf(tree).filter(directoryOf), directoryOf);
      return circlesOf(files.keys(), (directory) => {
        const imports = files.get(directory).flatMap((file) => importsOf(tree, file));
        return new Set(imports.map(({ target }) => directoryOf(target))).difference(new Set([directory, ""]));
      });
    },
    {
      [`src/${module}/a/one.ts`]: 'import { two } from "../b/two.ts";',
      [`src/${module}/b/two.ts`]: "",
      [`src/${module}/b/three.ts`]: 'import type { One } from "../a/one.ts";',
    },
  );
}

const worldSamples = [
  ...["Date.now()", "new Date()", "new Date;", "performance.now()", "Math.random()", "crypto.randomUUID()"],
  ...["setTimeout(a)", "setInterval(a)", "setImmediate(a)", "process.pid", "Bun.file(a)"],
  'import { a } from "node:fs";',
];

rule(
  "the pure modules hold no clock, chance, disk, timer or promise",
  (tree) => findLines(tree, (file) => pure.includes(moduleOf(file)) && !impureAllowed.has(file), impure),
  ...linesIn("raft", ...worldSamples, "queueMicrotask(a)", "async () => {}", "let a: Promise<void>;"),
);

rule(
  "only env and cli touch the world",
  (tree) =>
    findLines(
      tree,
      (file) => isInModule(file) && !worldly.includes(moduleOf(file)) && !worldAllowed.has(file),
      world,
    ),
  ...linesIn("replica", ...worldSamples),
);

// knip also counts a file as used that only a test imports.
rule(
  "every file is used by the product",
  (tree) => {
    const used = new Set(filesOf(tree).flatMap((file) => importsOf(tree, file).map(({ target }) => target)));
    return filesOf(tree).filter(
      (file) => !used.has(file) && !tree.get("package.json").includes(`"./${file}"`),
    );
  },
  { "package.json": "{}", "src/lib/a.ts": "" },
);

rule(
  "lines fit a reader",
  (tree) => findLines(tree, () => true, new RegExp(`^.{${columnsMax + 1}}`), allLines),
  ...linesIn("lib", "// ".padEnd(columnsMax + 1, "x")),
);

rule(
  "nothing is left open",
  (tree) => findLines(tree, () => true, /\b(FIXME|XXX|TODO)\b/, allLines),
  ...linesIn("lib", "// TODO: later", "/** FIXME */", "a(); // XXX"),
);

rule(
  "only the command line prints",
  (tree) => findLines(tree, (file) => isInModule(file) && moduleOf(file) !== "cli", /\bconsole\./),
  ...linesIn("server", "console.log(a);"),
);

rule(
  "no type is cast away",
  (tree) => findLines(tree, isInModule, /\bas (any|unknown as)\b|^export default /),
  ...linesIn("cli", "a as any", "a as unknown as B", "export default a;"),
);

rule(
  "no result depends on a function's text, or on the internals of a schema",
  (tree) => [
    ...findLines(tree, isInModule, /Function\.prototype\.toString|\b(_zod|_def)\b|"~(?!standard")[a-z]{3,}"/),
    ...findLines(
      tree,
      (file) => file.startsWith("src/client/collection/"),
      /\.toString\(|\bschema\??\.(?!ts")\w/,
    ),
  ],
  ...linesIn("client", "Function.prototype.toString.call(a)", "a._zod.def", "a._def", 'a["~run"]'),
  ...linesIn("client/collection", "a.toString()", "schema.entries"),
);

rule(
  "no error of the type checker is silenced",
  (tree) => findLines(tree, isInModule, /@ts-(ignore|expect-error|nocheck)/, allLines),
  ...linesIn("cli", "// @ts-ignore", "// @ts-expect-error"),
);

rule(
  "every module says why it is as it is",
  (tree) => Object.keys(layers).filter((module) => !tree.has(`src/${module}/DESIGN.md`)),
  (tree) => tree.delete("src/raft/DESIGN.md"),
);

rule(
  "no port names the replica, its driver or Raft",
  (tree) => findLines(tree, (file) => file.startsWith("src/protocols/"), /\/(replica|driver|raft)\.ts"/),
  ...linesIn("protocols/native", 'import type { Driver } from "../../replica/driver.ts";'),
);

rule(
  "an exported name has one meaning",
  (tree) => {
    const exported = /^export (?:async |abstract )?(?:class|interface|type|function\*?|const) (\w+)/gm;
    const names = filesOf(tree).flatMap((file) => [
      ...new Set(Array.from(tree.get(file).matchAll(exported), ([, name]) => name)),
    ]);
    // Releases have both of each.
    const released = ["ReadOptions", "WriteOptions", "startKVServer"];
    const counts = Map.groupBy([...names], (name) => name);
    return [...counts].flatMap(([name, { length }]) =>
      length === (released.includes(name) ? 2 : 1) ? [] : name,
    );
  },
  { "src/lib/a.ts": "export class A {}", "src/raft/a.ts": "export interface A {}" },
);

rule(
  "each directory of test/unit is one of the source",
  (tree) => {
    const tests = [...tree.keys()].filter((file) => file.startsWith("test/unit/"));
    const directories = new Set(tests.map((file) => dirname(file).slice("test/unit/".length)));
    const files = filesOf(tree);
    return [...directories].filter(
      (directory) => directory !== "web" && !files.some((file) => file.startsWith(`src/${directory}/`)),
    );
  },
  { "test/unit/helpers/a.test.ts": "" },
);

rule(
  "test/support imports no suite",
  (tree) =>
    [...tree.keys()]
      .filter((file) => file.startsWith("test/support/"))
      .flatMap((file) =>
        [...tree.get(file).matchAll(atStart)]
          .map(([, , path]) => normalize(join(dirname(file), path)))
          .filter((target) => !/^(src|test\/support)\//.test(target))
          .map((target) => `${file} imports ${target}`),
      ),
  { "test/support/a.ts": 'import { a } from "../e2e/a.ts";' },
);
