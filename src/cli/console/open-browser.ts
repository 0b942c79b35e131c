import { writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Opens a secret link in the user's browser, if there is one. All users can read a process's arguments, so the browser gets
 * the path of a file in the private `directory`, which redirects to the link.
 */
export function openBrowser(link: string, directory: string): void {
  const isMac = process.platform === "darwin";
  // Without a display, xdg-open would start a text browser in this terminal.
  if (!isMac && !process.env["DISPLAY"] && !process.env["WAYLAND_DISPLAY"]) return;
  const program = Bun.which(isMac ? "open" : "xdg-open");
  if (program === null) return;
  const path = join(directory, "console.html");
  const page = `<!doctype html><meta http-equiv="refresh" content="0;url=${link}"><a href="${link}">kvraft</a>\n`;
  writeFileSync(path, page, { mode: 0o600 });
  // The browser outlives this command, so it gets neither its login nor its Ctrl-C.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("KVRAFT_")));
  Bun.spawn([program, path], { env, detached: true, stdio: ["ignore", "ignore", "ignore"] }).unref();
}
