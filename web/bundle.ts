import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns the four files of the console. This is a macro: Bun runs it during the build, and puts the result into the binary. */
export function bundleConsole(): Record<"page" | "script" | "style" | "icon", string> {
  const read = (name: string) => readFileSync(join(import.meta.dir, name), "utf8");
  // A macro cannot call Bun.build, so a second process bundles the script.
  const build = Bun.spawnSync([process.execPath, "build", "--production", "main.tsx"], {
    cwd: import.meta.dir,
    env: { NODE_ENV: "production" },
  });
  if (!build.success) throw new Error(`Cannot bundle the console: ${build.stderr}`);
  const script = `${build.stdout}/* Contains Preact.\n${read("../node_modules/preact/LICENSE")}*/\n`;
  return { page: read("index.html"), script, style: read("style.css"), icon: read("icon.svg") };
}
