/** Stops a malicious web page from reaching a private kvraft server through its visitor's browser. */
import { canonicalHost, placeOf } from "../lib/address.ts";
import { HttpError, quoted } from "./http-error.ts";
import type { RequestHead } from "./wire/request-head.ts";

/** Throws if a browser says that a page of another origin has made the request (cross-site request forgery). */
export function checkOrigin({ headers }: RequestHead): void {
  const [site, origin] = [headers.get("sec-fetch-site"), headers.get("origin")];
  // Browsers send Sec-Fetch-Site only to HTTPS and loopback addresses. Without that header, fall back to Origin, which
  // browsers send with every write.
  const isOwn =
    site === undefined
      ? origin === undefined || origin.replace(/^https?:\/\//, "") === headers.get("host")
      : site === "same-origin" || site === "none";
  if (!isOwn)
    throw new HttpError(403, "ForeignOrigin", "Cannot answer a request from a page of another site");
}

/**
 * Throws unless the Host header is an IP address, `localhost` or one of `names`. This prevents DNS rebinding, in which
 * attackers point their own domain at this server, so that browsers treat their page and this API as the same origin.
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
