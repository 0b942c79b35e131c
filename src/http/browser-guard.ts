/** Keeps a web page from using the browser of its visitor to reach a server that only the visitor can reach. */
import { canonicalHost, placeOf } from "../lib/address.ts";
import { HttpError, quoted } from "./http-error.ts";
import type { RequestHead } from "./wire/request-head.ts";

/** Throws if a browser says that a page of another origin has made the request (cross-site request forgery). */
export function checkOrigin({ headers }: RequestHead): void {
  const [site, origin] = [headers.get("sec-fetch-site"), headers.get("origin")];
  // Browsers send Sec-Fetch-Site only to HTTPS and loopback. They send Origin with every request that may write.
  const isOwn =
    site === undefined
      ? origin === undefined || origin.replace(/^https?:\/\//, "") === headers.get("host")
      : site === "same-origin" || site === "none";
  if (!isOwn)
    throw new HttpError(403, "ForeignOrigin", "Cannot answer a request from a page of another site");
}

/**
 * Throws unless the header Host has an IP address, `localhost` or one of `names`. Any other name may belong to an attacker
 * who has pointed it at this server (DNS rebinding). The browser then takes the attacker's page for one of this server.
 */
export function checkHost({ headers }: RequestHead, names: readonly string[]): void {
  const host = (headers.get("host") ?? "localhost").replace(/:\d{0,5}$/, "").toLowerCase();
  if (/^(localhost|(\d{1,3}\.){3}\d{1,3}|\[[\da-f:.]+\])$/.test(host) || names.includes(host)) return;
  const advice = "use an IP address, or add the name to the setting http.hosts";
  throw new HttpError(403, "ForeignHost", `Cannot answer a request for the host ${quoted(host)}: ${advice}`);
}

/** Whether only this machine can reach a listener on `host`. */
export function isLoopback(host: string): boolean {
  return canonicalHost(host) === "::1" || /^127(\.\d+){3}:/.test(placeOf({ host, port: 0 }));
}
