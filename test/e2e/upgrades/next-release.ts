/** A stand-in for the next release: today's sources with the next minor version, and one more feature level. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import packageJson from "../../../package.json";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";

const root = resolve(import.meta.dir, "../../..");
const [major, minor] = packageJson.version.split(".").map(Number);
export const nextVersion = `${major}.${minor + 1}.0`;

/** At the new level, a put of this key also stores a row of a kind that no earlier release knows. */
export const keyOfNewKind = "new kind of data";

const edits = {
  "package.json": [`"version": "${packageJson.version}"`, `"version": "${nextVersion}"`],
  "src/wire/feature-level.ts": [
    `supportedLevel: FeatureLevel = ${supportedLevel};`,
    `supportedLevel: FeatureLevel = ${testLevel};`,
  ],
  "src/kv/commands/put.ts": [
    "  if (lease === undefined) state.leases.detach(",
    `if (state.featureLevel >= ${testLevel} && Buffer.from(key).toString() === "${keyOfNewKind}")
      state.store.put(Uint8Array.of(0x6e), value, state.revision); $&`,
  ],
};

/** Builds the program, and returns its path. The sources do not change. */
export async function buildNextRelease(): Promise<string> {
  const directory = temporaryDirectory();
  const edit = (build) => {
    for (const [path, [from, to]] of Object.entries(edits)) {
      const source = readFileSync(join(root, path), "utf8");
      expect(source.split(from), path).toHaveLength(2);
      const loaded = { contents: source.replace(from, to), loader: path.split(".").at(-1) };
      build.onLoad({ filter: new RegExp(`^${RegExp.escape(join(root, path))}$`) }, () => loaded);
    }
  };
  await Bun.build({
    entrypoints: [join(root, "src/main.ts")],
    compile: { outfile: join(directory, "kvraft"), autoloadDotenv: false, autoloadBunfig: false },
    define: { KVRAFT_VERSION: JSON.stringify(nextVersion) },
    plugins: [{ name: "the next release", setup: edit }],
  });
  return join(directory, "kvraft");
}
