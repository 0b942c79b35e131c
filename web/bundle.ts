/** Writes the files of the console into the folder that the argument names. `console-files.ts` imports them as texts. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const read = (name: string) => readFileSync(join(import.meta.dir, name), "utf8");

function licenceOf(name: string): string {
  const folder = `../node_modules/${name}`;
  return read(
    `${folder}/${readdirSync(join(import.meta.dir, folder)).find((file) => file.startsWith("LICENSE"))}`,
  );
}

/** `packages` are those whose licences the script must carry. */
function bundleScript(entry: string, packages: readonly string[]): string {
  const build = Bun.spawnSync([process.execPath, "build", "--production", entry], {
    cwd: import.meta.dir,
    env: { NODE_ENV: "production" },
  });
  if (!build.success) throw new Error(`Cannot bundle the console: ${build.stderr}`);
  const byLicence = Map.groupBy(packages, (name) => licenceOf(name));
  const notices = [...byLicence].map(
    ([licence, names]) => `/* Contains ${names.join(", ")}.\n${licence}*/\n`,
  );
  return `${build.stdout}${notices.join("")}`;
}

const editorPackages = [
  ...["commands", "lang-json", "lang-yaml", "language", "state", "view"].map((name) => `@codemirror/${name}`),
  ...["common", "highlight", "json", "lr", "yaml"].map((name) => `@lezer/${name}`),
  ...["@marijn/find-cluster-break", "crelt", "jsonc-parser", "style-mod", "w3c-keyname", "yaml"],
];

/**
 * Returns the three files of the console. The page contains the style and the icon. `version` is a hash of both scripts, and
 * is part of their addresses. `styleHash` allows the style in a Content-Security-Policy.
 */
function bundleConsole(): Record<"page" | "script" | "editor" | "version" | "styleHash", string> {
  const script = bundleScript("main.tsx", ["preact", "diff"]);
  const editor = bundleScript("editor/main.ts", editorPackages);
  const style = read("style.css");
  const version = Bun.hash(script + editor).toString(16);
  const page = read("index.html")
    .replace("VERSION", version)
    .replace("ICON", `data:image/svg+xml;base64,${btoa(read("icon.svg"))}`)
    .replace("/* STYLE */", () => style);
  return { page, script, editor, version, styleHash: `sha256-${Bun.SHA256.hash(style, "base64")}` };
}

for (const [name, text] of Object.entries(bundleConsole()))
  await Bun.write(join(process.argv[2]!, `${name}.txt`), text);
