import { readFileSync } from "node:fs";
import { join } from "node:path";

const read = (name: string) => readFileSync(join(import.meta.dir, name), "utf8");

/** A macro cannot call Bun.build, so a second process bundles the script. */
function bundleScript(): string {
  const build = Bun.spawnSync([process.execPath, "build", "--production", "main.tsx"], {
    cwd: import.meta.dir,
    env: { NODE_ENV: "production" },
  });
  if (!build.success) throw new Error(`Cannot bundle the console: ${build.stderr}`);
  return `${build.stdout}/* Contains Preact.\n${read("../node_modules/preact/LICENSE")}*/\n`;
}

/**
 * Returns the two files of the console. The page contains the style and the icon. `version` is a hash of the script, and is
 * part of the script's address. `styleHash` allows the style in a Content-Security-Policy.
 * This function is a macro: Bun runs it during the build, and puts the result into the binary.
 */
export function bundleConsole(): Record<"page" | "script" | "version" | "styleHash", string> {
  const script = bundleScript();
  const style = read("style.css");
  const version = Bun.hash(script).toString(16);
  const page = read("index.html")
    .replace("VERSION", version)
    .replace("ICON", `data:image/svg+xml;base64,${btoa(read("icon.svg"))}`)
    .replace("/* STYLE */", () => style);
  return { page, script, version, styleHash: `sha256-${Bun.SHA256.hash(style, "base64")}` };
}
