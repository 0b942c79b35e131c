/** The programs of earlier releases. Each is built once from its commit, with today's Bun and dependencies. */
import { copyFileSync, existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { needClone } from "../../support/checkout.ts";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";

const root = join(import.meta.dir, "../../..");

export const released: Readonly<Record<string, { commit: string; level: number }>> = {
  "0.1.0": { commit: "bef8a2b8bc8372f69cd7ca2fb44edee3e7aafb49", level: 0 },
  "0.2.0+d26e0499": { commit: "d26e049958dcec1c78218a2c419127ec25c89c26", level: 1 },
  "0.2.0": { commit: "26c05fe8b3b5571ce29ba30ebe2c3a0bcee4ece1", level: 1 },
  "0.3.0": { commit: "fdf067509641250c2d6b2e5dcf6294c9706d2629", level: 2 },
  "0.4.0": { commit: "126f5ca73f03afd173a25092d52357072b8c6694", level: 3 },
  "0.5.0": { commit: "80d985aebe801234a7c537c104aff9d285318f9f", level: 4 },
  "0.6.0": { commit: "3cca86a0a1a15a416b860b47dea3769474259802", level: 5 },
  "0.7.0": { commit: "6cd3750394fde9b04beddde40546b7da2946e966", level: 6 },
  "0.8.0": { commit: "be45a33442ef1d8375d580e4c1de83b4bf01fad3", level: 7 },
  "0.9.0": { commit: "c0b360e62d7bf216629f3ff18dbcb6bfcdcf8d5d", level: 8 },
  "0.10.0": { commit: "ffa5a30981e4fae911ead89f6693cfa0b15992e4", level: 8 },
  "0.11.0": { commit: "33fadc4943f8121a110885d157e47cbefe7afd18", level: 8 },
  "0.12.0": { commit: "afdd7599cb06842a888ba9f64e345d5dfbacc819", level: 8 },
  "0.13.0": { commit: "743e60175f9dcab2b4febe96c53bb1826dcb4040", level: 8 },
  "0.14.0": { commit: "f0a6c784b0824201966fbaac3cc99ff69af37ca7", level: 8 },
  "0.15.0": { commit: "14a069d9f8baed37eee5af5cb25ab4d0abec1682", level: 8 },
};

/** The releases whose servers work together with today's. */
export const compatibleReleases = Object.keys(released).filter((version) => version !== "0.1.0");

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
  const { commit } = released[version]!;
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
  const { commit } = released[version]!;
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
  if (existsSync(join(source, "ops/package/notices.ts"))) {
    await run("web/bundle.ts", "dist/console");
    await run("ops/package/notices.ts", "dist/notices");
  }
  const defined = {
    "process.env.NODE_ENV": "production",
    KVRAFT_VERSION: version.split("+")[0],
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

export const previousRelease = compatibleReleases.at(-1)!;

/** The releases to which today's can be rolled back, oldest first: those with the feature level of the previous one. */
export const rollbackReleases = compatibleReleases.filter(
  (version) => released[version]!.level === released[previousRelease]!.level,
);
