import { readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Returns the four files of the console. `version` is a hash of the three files that the page loads, and is part of their
 * addresses. This function is a macro: Bun runs it during the build, and puts the result into the binary.
 */
export function bundleConsole(): Record<"page" | "script" | "style" | "icon" | "version", string> {
  const read = (name: string) => readFileSync(join(import.meta.dir, name), "utf8");
  // A macro cannot call Bun.build, so a second process bundles the script.
  const build = Bun.spawnSync([process.execPath, "build", "--production", "main.tsx"], {
    cwd: import.meta.dir,
    env: { NODE_ENV: "production" },
  });
  if (!build.success) throw new Error(`Cannot bundle the console: ${build.stderr}`);
  const script = `${build.stdout}/* Contains Preact.\n${read("../node_modules/preact/LICENSE")}*/\n`;
  const loaded = { script, style: read("style.css"), icon: read("icon.svg") };
  const version = Bun.hash(JSON.stringify(loaded)).toString(16);
  return { page: read("index.html").replaceAll("VERSION", version), version, ...loaded };
}
