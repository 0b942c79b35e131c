/** The programs of earlier releases. Each is built once from its commit, with today's Bun and dependencies. */
import { copyFileSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { needClone } from "../../support/checkout.ts";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";

const root = join(import.meta.dir, "../../..");

/** The releases that work together with this one. */
export const released: Readonly<Record<string, { commit: string; level: number }>> = {
  "0.16.0": { commit: "c7413aa0247330a973bea7127b9183cca3123173", level: 9 },
  "0.17.0": { commit: "8e7845a335f8ec92be9fe1fc7b7da5e318d226ec", level: 10 },
};

/** The last release below the floor. This build refuses its members and clients, and opens its data. */
export const retiredRelease = "0.15.0";
const retiredCommit = "14a069d9f8baed37eee5af5cb25ab4d0abec1682";

const knownCommit = (version: string) =>
  version === retiredRelease ? retiredCommit : released[version]!.commit;

/** A hash of what a release is built from besides its commit: the dependencies, Bun among them, and this file. */
const buildInputs = Bun.hash(
  [join(root, "package-lock.json"), import.meta.path].map((path) => readFileSync(path, "utf8")).join(),
).toString(36);

/** The cache outlives this checkout, so it needs its own copy of Bun. */
async function installBun(): Promise<string> {
  const copy = async (directory) => copyFileSync(process.execPath, join(directory, "bun"));
  return join(await installOnce(`bun-${Bun.revision}`, copy), "bun");
}

/** Returns the path of a script that runs the release. Beside it lie `etcd`, which runs it under that name, and `main.js`. */
export async function programOf(version: string): Promise<string> {
  const commit = knownCommit(version);
  const bun = await installBun();
  const directory = await installOnce(`kvraft-${commit}-${buildInputs}`, async (directory) => {
    await build(version, join(directory, "bin/main.js"));
    // The threads of some releases run this file.
    writeFileSync(join(directory, "main.ts"), 'import "./bin/main.js";\n');
    const run = `#!/bin/sh\nexec "${bun}" "${directory}/bin/main.js"`;
    writeFileSync(join(directory, "bin/kvraft"), `${run} "$@"\n`, { mode: 0o755 });
    writeFileSync(join(directory, "bin/etcd"), `${run} etcd "$@"\n`, { mode: 0o755 });
  });
  return join(directory, "bin/kvraft");
}

/** Returns the commit of a release. Throws if git does not have it here. */
export function commitOf(version: string): string {
  const commit = knownCommit(version);
  needClone(`read kvraft ${version} from git's history`);
  const git = (...words: string[]) => Bun.spawnSync(["git", "-C", root, ...words]);
  if (git("cat-file", "-e", commit).success) return commit;
  const shallow = git("rev-parse", "--is-shallow-repository");
  const remedy = `${shallow.stdout}`.startsWith("true")
    ? "run git fetch --unshallow"
    : "use a clone of a repository that has kvraft's whole history";
  const cause = shallow.success ? `this clone lacks ${commit}; ${remedy}` : shallow.stderr;
  throw new Error(`Cannot read kvraft ${version} from git's history: ${cause}`);
}

async function build(version: string, program: string): Promise<void> {
  const commit = commitOf(version);
  // Bun runs no macro below node_modules.
  const source = temporaryDirectory();
  await runInstaller("git", "-C", root, "archive", "--output", `${source}/tar`, commit, ":!test", ":!docs");
  await runInstaller("tar", "-C", source, "-xf", `${source}/tar`);
  symlinkSync(join(root, "node_modules"), join(source, "node_modules"));
  const run = (...command: string[]) => runInstaller("env", "-C", source, process.execPath, ...command);
  await run("web/bundle.ts", "dist/console");
  await run("ops/package/notices.ts", "dist/notices");
  const defined = {
    "process.env.NODE_ENV": "production",
    KVRAFT_VERSION: version,
    KVRAFT_COMMIT: commit.slice(0, 12),
  };
  const defines = Object.entries(defined).flatMap(([name, value]) => ["--define", `${name}="${value}"`]);
  const minify = ["--minify-whitespace", "--minify-syntax"];
  await run("build", "--target=bun", ...minify, ...defines, "--outfile", program, "src/main.ts");
}

/** Returns a function that lets the release run a member of `planMembers`. */
export async function underRelease(version: string) {
  const program = join(await programOf(version), "../etcd");
  return (member) => ({ ...member, start: (flags, env) => member.start(flags, env, program) });
}

export const previousRelease = Object.keys(released).at(-1)!;

/** The oldest release that works together with this one. Its level is lower, so an upgrade from it must be finalized. */
export const floorRelease = Object.keys(released)[0]!;

/** The setting with which a new cluster of this build begins at the level of that release, as an upgraded one has it. */
export const notFinalized = { levelMax: released[floorRelease]!.level };
