// `make dist/console` generates these files from the directory `web`.
import editor from "../../../../dist/console/editor.txt";
import page from "../../../../dist/console/page.txt";
import script from "../../../../dist/console/script.txt";
import styleHash from "../../../../dist/console/styleHash.txt";
import version from "../../../../dist/console/version.txt";
import type { HttpRequestHead } from "../../http1/request-head.ts";
import { wrongMethod } from "../api-errors.ts";

/**
 * The web console's Content-Security-Policy. The page may contact only this server. Inline scripts, assigning strings as
 * HTML, and embedding the page in a frame are forbidden. Only the page's own style is allowed, by its hash.
 */
const policy = [
  "default-src 'none'",
  "script-src 'self'",
  `style-src '${styleHash}'`,
  "img-src data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const files = new Map([
  ["/", { body: page, type: "text/html" }],
  ["/console/script.js", { body: script, type: "text/javascript" }],
  ["/console/editor.js", { body: editor, type: "text/javascript" }],
]);

/** What the page knows before its first request. */
export interface ConsolePage {
  /** The answer that `/v1/auth` gives to everybody. With `needsLink`, the token comes with a link, and not from a login. */
  readonly access: {
    readonly usersOn: boolean;
    readonly writesAllowed: boolean;
    readonly needsLink?: boolean;
  };
  readonly keySeparators: string;
}

/** Returns a file of the web console, or undefined for any other path. The files hold no data, so they need no login. */
export function consoleFile(
  { method, path, query }: HttpRequestHead,
  { access, keySeparators }: ConsolePage,
): { body: string; headers: Record<string, string> } | undefined {
  const file = files.get(path);
  if (file === undefined) return undefined;
  if (method !== "GET" && method !== "HEAD") throw wrongMethod(method, path, ["GET", "HEAD"]);
  // Let the browser cache a file only if the version in the URL (`v=`) is this server's version. During an upgrade, a load
  // balancer may serve the page from an old server and its script from a new one. The browser must not cache the new script
  // under the old URL.
  const mayKeep = path !== "/" && query === `v=${version}`;
  const headers = {
    "Cache-Control": mayKeep ? "max-age=31536000, immutable" : "no-store",
    "Content-Type": `${file.type}; charset=utf-8`,
    "Content-Security-Policy": policy,
    "Referrer-Policy": "same-origin",
  };
  if (path !== "/") return { body: file.body, headers };
  const body = page
    .replace("ACCESS", JSON.stringify(access))
    .replace("SEPARATORS", encodeURIComponent(keySeparators));
  return { body, headers };
}
