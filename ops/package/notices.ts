/** Collects the licences of all code of others that the build bundles. As a program, it writes them into the given directory. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const root = join(import.meta.dir, "../..");
const rule = "=".repeat(80);

export const programEntrypoints = ["src/main.ts", "web/main.tsx", "web/editor/main.ts"].map((path) => join(root, path));

interface BundledPackage {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  /** The text of the licence. */
  readonly text: string;
}

/** Returns the packages that these files import, directly or not. Throws if a package has no licence. */
export async function bundledPackages(entrypoints: string[]): Promise<BundledPackage[]> {
  const { metafile } = await Bun.build({ entrypoints, target: "bun", splitting: true, metafile: true, external: ["*.txt"] });
  const directories = Object.keys(metafile!.inputs).flatMap((path) => /.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []);
  return [...new Set(directories)].sort().map((directory) => packageIn(resolve(directory)));
}

export async function noticesOf(entrypoints: string[]): Promise<string> {
  const byText = Map.groupBy(await bundledPackages(entrypoints), ({ text }) => text);
  const titleOf = ({ name, version, license }: BundledPackage): string => `${name} ${version} (${license})`;
  return Array.from(byText, ([text, all]) => section(all.map(titleOf).join("\n"), text)).join("");
}

function packageIn(directory: string): BundledPackage {
  const { name, version, license } = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  const files = readdirSync(directory).filter((file) => /^(licen[cs]e|notice|copying|copyrightnotice)/i.test(file));
  const texts = files.sort().map((file) => readFileSync(join(directory, file), "utf8"));
  if (texts.length === 0) texts.push(...headersIn(directory, license));
  if (texts.length === 0)
    throw new Error(`Cannot bundle ${name}: it has no licence in ${directory}; use a package that has one`);
  return { name, version, license, text: texts.join("\n") };
}

/** Some packages have their licence only at the head of their source files, which for Apache's is just a reference. */
function headersIn(directory: string, license = ""): string[] {
  const sources = [...new Bun.Glob("**/*.js").scanSync(directory)].sort().map((file) => readFileSync(join(directory, file), "utf8"));
  const headers = new Set(sources.flatMap((text) => /^\/\/ Copyright.*\n(\/\/.*\n)+/m.exec(text)?.[0].replace(/^\/\/ ?/gm, "") ?? []));
  const apache = join(root, "node_modules/reflect-metadata/LICENSE");
  return headers.size > 0 && license.includes("Apache-2.0") ? [...headers, readFileSync(apache, "utf8")] : [...headers];
}

function section(title: string, text: string): string {
  return `\n${rule}\n${title}\n${rule}\n\n${text.replaceAll("\r", "").trim()}\n`;
}

if (import.meta.main) {
  const bun = readFileSync(join(root, "node_modules/bun-types/docs/project/license.mdx"), "utf8");
  await Bun.write(join(process.argv[2]!, "notices.txt"), [
    "kvraft contains the following software of others.\n",
    section(`Bun ${Bun.version} (MIT), the runtime in the binary`, bun.replace(/^---.*?---/s, "").replace(/([ -])\1{3,}/g, "$1")),
    await noticesOf(programEntrypoints),
  ]);
}
