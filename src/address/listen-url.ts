import { type Address, formatAddress, parseAddress, placeOf } from "./address.ts";

/** A TCP address or a Unix socket to listen on. Without `isTls`, it was given without a scheme. */
export type ListenUrl = (Address | { readonly path: string }) & { readonly isTls?: boolean };

/** Parses `http://host:port`, `https://host:port`, `unix://path` and `unixs://path`. No host means all addresses. */
export function parseListenUrl(text: string): ListenUrl | undefined {
  const [, scheme, secure, rest] = /^(http|unix)(s?):(?:\/\/|(?=\/[^/]))([^\0]+)$/i.exec(text) ?? [];
  if (rest === undefined) return undefined;
  const isTls = secure !== "";
  if (scheme!.toLowerCase() === "unix") return { path: rest, isTls };
  const address = parseAddress(rest.replace(/^:/, "0.0.0.0:").replace(/\/$/, "").replace("%25", "%"));
  return address && { ...address, isTls };
}

export function formatListenUrl(url: ListenUrl): string {
  const secure = url.isTls ? "s" : "";
  if ("path" in url) return `unix${secure}://${url.path}`;
  return url.isTls === undefined ? formatAddress(url) : `http${secure}://${formatAddress(url)}`;
}

export function formatListenUrls(urls: readonly ListenUrl[]): string {
  return urls.map(formatListenUrl).join(", ");
}

export function tcpUrlsOf(urls: readonly ListenUrl[] = []): (ListenUrl & Address)[] {
  return urls.filter((url) => "host" in url);
}

/** Keeps the first of the URLs that have the same address, such as localhost and 127.0.0.1, as `HttpListener` does. */
export function distinctUrlsOf(urls: readonly ListenUrl[]): ListenUrl[] {
  const places = urls.map((url) => ("path" in url ? `/${url.path}` : placeOf(url)));
  return urls.filter((_, at) => places.indexOf(places[at]!) === at);
}
