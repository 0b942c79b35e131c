/** Writes the files of the console into the folder that the argument names. `console-files.ts` imports them as texts. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { noticesOf } from "../ops/package/notices.ts";

const read = (name: string) => readFileSync(join(import.meta.dir, name), "utf8");

async function bundleScript(entry: string): Promise<string> {
  const build = Bun.spawnSync([process.execPath, "build", "--production", entry], {
    cwd: import.meta.dir,
    env: { NODE_ENV: "production" },
  });
  if (!build.success) throw new Error(`Cannot bundle the console: ${build.stderr}`);
  const notices = await noticesOf([join(import.meta.dir, entry)]);
  return `${build.stdout}/*${notices.replaceAll("*/", "* /")}*/\n`;
}

/**
 * Returns the three files of the console. The page contains the style and the icon. `version` is a hash of both scripts, and
 * is part of their addresses. `styleHash` allows the style in a Content-Security-Policy.
 */
async function bundleConsole(): Promise<
  Record<"page" | "script" | "editor" | "version" | "styleHash", string>
> {
  const script = await bundleScript("main.tsx");
  const editor = await bundleScript("editor/main.ts");
  const style = read("style.css");
  const version = Bun.hash(script + editor).toString(16);
  const page = read("index.html")
    .replace("VERSION", version)
    .replace("ICON", `data:image/svg+xml;base64,${btoa(read("icon.svg"))}`)
    .replace("/* STYLE */", () => style);
  return { page, script, editor, version, styleHash: `sha256-${Bun.SHA256.hash(style, "base64")}` };
}

for (const [name, text] of Object.entries(await bundleConsole()))
  await Bun.write(join(process.argv[2]!, `${name}.txt`), text);
