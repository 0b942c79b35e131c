import { bundleConsole } from "../../../web/bundle.ts" with { type: "macro" };

/**
 * The web console's Content-Security-Policy. The page may contact only this server. Inline scripts, assigning strings as
 * HTML, and embedding the page in a frame are forbidden.
 */
const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const { page, script, style, icon } = bundleConsole();
const files = new Map([
  ["/", { body: page, type: "text/html" }],
  ["/console/script.js", { body: script, type: "text/javascript" }],
  ["/console/style.css", { body: style, type: "text/css" }],
  ["/console/icon.svg", { body: icon, type: "image/svg+xml" }],
]);

/** Returns a file of the web console, or undefined for any other path. The files hold no data, so they need no login. */
export function consoleFile(path: string): { body: string; headers: Record<string, string> } | undefined {
  const file = files.get(path);
  if (file === undefined) return undefined;
  const headers = {
    "Content-Type": `${file.type}; charset=utf-8`,
    "Content-Security-Policy": policy,
    "Referrer-Policy": "same-origin",
  };
  return { body: file.body, headers };
}
