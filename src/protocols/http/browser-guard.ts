/** Stops a malicious web page from reaching a private kvraft server through its visitor's browser. */
import { withoutFinalDot } from "../../address/address.ts";
import { HttpError, quoted } from "../http1/http-error.ts";
import type { HttpRequestHead } from "../http1/request-head.ts";

/**
 * Throws if a browser says that a page of another origin has made the request (cross-site request forgery). `names` are
 * those of the setting `http.hosts`.
 */
export function checkOrigin(head: HttpRequestHead, names: readonly string[]): void {
  const site = head.headers.get("sec-fetch-site");
  // Browsers send Sec-Fetch-Site only to HTTPS and loopback addresses. Without that header, fall back to Origin, which
  // browsers send with every write.
  if (site === undefined ? hasOwnOrigin(head, names) : site === "same-origin" || site === "none") return;
  const advice =
    site === undefined
      ? "; behind a proxy, pass the header Host on, or add the page's name to http.hosts"
      : "";
  throw new HttpError(403, "ForeignOrigin", `Cannot answer a request from a page of another site${advice}`);
}

function hasOwnOrigin({ method, headers }: HttpRequestHead, names: readonly string[]): boolean {
  const origin = headers.get("origin")?.toLowerCase();
  if (origin === undefined) return true;
  const [, scheme, name, port] = /^(https?):\/\/(\[.*\]|[^:]+)(:\d+)?$/.exec(origin) ?? [];
  if (name === undefined) return false;
  const host = headers.get("host")?.toLowerCase();
  if (host === name + (port ?? "") || host === name + (port ?? (scheme === "http" ? ":80" : ":443")))
    return true;
  // A proxy may have replaced Host. `names` have no ports, and a page on another port may belong to another program. Such a
  // page cannot send the requests for which a browser first asks the server (CORS), because kvraft never agrees.
  const needsConsent = method === "PUT" || method === "DELETE" || headers.has("kvraft-console");
  return names.includes(name.replaceAll(/^\[|\]$/g, "")) && (port === undefined || needsConsent);
}

/**
 * Throws unless the Host header is an IP address, `localhost` or one of `names`. This prevents DNS rebinding, in which
 * attackers point their own domain at this server, so that browsers treat their page and this API as the same origin.
 */
export function checkHost(
  { headers }: HttpRequestHead,
  names: readonly string[],
  advice = "use an IP address, or add the name to the setting http.hosts",
): void {
  const host = withoutFinalDot((headers.get("host") ?? "localhost").replace(/:\d{0,5}$/, "").toLowerCase());
  if (
    /^(localhost|(\d{1,3}\.){3}\d{1,3}|\[[\da-f:.]+\])$/.test(host) ||
    names.map(withoutFinalDot).includes(host)
  )
    return;
  throw new HttpError(403, "ForeignHost", `Cannot answer a request for the host ${quoted(host)}: ${advice}`);
}
